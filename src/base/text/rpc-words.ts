/** Docker's API wraps many errors in the words of gRPC. Docker's clients expect them, but they tell a user nothing. */

const STATUS = /rpc error: code = \w+ desc = /g;
const TRANSPORT = /connection error: desc = "transport: (?:Error while dialing:? )?(.*)"/g;

export function withoutRpcWords(text: string): string {
  return text.replace(STATUS, "").replace(TRANSPORT, "$1");
}
