/** `npm run generate`: writes the code of all .proto files. */
import { ROOT, writeProtobufCode } from "./protobuf-code.ts";

writeProtobufCode(ROOT);
