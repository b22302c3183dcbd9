/** Converts between a record and the form that it has in a node's file, in its reports and in the store. */
import { defined, present } from "../../../base/data/defined.ts";
import { onceForEach } from "../../../base/data/memo.ts";
import type { Content, EncodedStoredRecord, RecordState, StoredRecord } from "../objects.ts";
import { contentOf, isMissing } from "./copy-records.ts";

export const decodeRecords = onceForEach(
  (records: readonly EncodedStoredRecord[]): readonly StoredRecord[] => records.map(decodeRecord),
);

function decodeRecord(encoded: EncodedStoredRecord): StoredRecord {
  const { isShared, content, isMissing, isDeleted, isReplaced, ...rest } = encoded;
  const was: Content = isShared ? "shared" : (content ?? "unseen");
  const kind = isReplaced ? "replaced" : isDeleted ? "deleted" : "away";
  const state: RecordState = isMissing ? { kind, was } : { kind: was };
  return { ...rest, state };
}

export function encodeRecord(record: StoredRecord): EncodedStoredRecord {
  const { state, ...rest } = record;
  const content = contentOf(record);
  return {
    ...rest,
    ...defined({ content: content === "files" || content === "none" ? content : undefined }),
    ...present({
      isShared: content === "shared",
      isMissing: isMissing(record),
      isDeleted: state.kind === "deleted",
      isReplaced: state.kind === "replaced",
    }),
  };
}
