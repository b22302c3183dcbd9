/** Docker's newest CLI typed at Weft, beside what a real Engine in swarm mode was recorded to answer. */
import { DEBIAN_CLI, NEWEST_CLI, newestCliUnavailable } from "../../src/lab/docker-clis.ts";
import { testAnswers } from "./answers.ts";

await testAnswers(newestCliUnavailable() === undefined ? NEWEST_CLI : DEBIAN_CLI);
