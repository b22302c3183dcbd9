/** The lines about unencrypted networks that `weft setup` and `weft encryption` both print. Pure. */
import type { EncryptionSettingAnswer } from "../../daemon/api/weft/mesh/encryption-setting.ts";

export function unencryptedLine({ Unencrypted }: EncryptionSettingAnswer): string {
  return `Unencrypted networks:       ${Unencrypted.join(", ") || "none"}`;
}

export function stepLines({ IsOn, Steps, Warning }: EncryptionSettingAnswer): readonly string[] {
  const needsSteps = Steps !== undefined && (IsOn || Warning !== undefined);
  return needsSteps ? [`To encrypt those without encrypted=false, ${Steps}.`] : [];
}
