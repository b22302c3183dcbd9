/** The comparison with recorded answers, with Debian's CLI. `make test` has time only for the newest one. */
import { DEBIAN_CLI } from "../../src/lab/docker-clis.ts";
import { testAnswers } from "../compat/answers.ts";

await testAnswers(DEBIAN_CLI);
