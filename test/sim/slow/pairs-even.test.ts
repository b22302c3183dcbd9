import { testPairs } from "../explorer/pairs.ts";

testPairs(0);
