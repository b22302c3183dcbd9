import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { misplacedLabels } from "./label-problems.ts";
import { labelsOn } from "./label-table.ts";
import { meantLabel } from "./misspelled-keys.ts";

describe("a label's key", () => {
  for (const { name, perPort } of labelsOn("service")) {
    const label = perPort ? `${name}.8080` : name;
    it(`stands for ${label} in any letter case and with any separator`, () => {
      const separated = [".", "_", "-", "/", " ", ":", "", ". "].map((by) =>
        label.replaceAll(".", by),
      );
      const typed = [...separated, ` ${label}`, `${label}\t`, `"${label}"`, `io.${label}`];
      for (const key of [...typed, ...typed.map((one) => one.toUpperCase())]) {
        assert.equal(meantLabel(key), label, key);
      }
    });
  }

  for (const [key, meant] of [
    ["Weft.Publish.Allow", "weft.publish.allow"],
    ["weft/publish.allow", "weft.publish.allow"],
    ["weft.publish.alow", "weft.publish.allow"],
    ["weft_publsh_adress", "weft.publish.address"],
    ["wetf.publish.allow", "weft.publish.allow"],
    ["wef.drain.timeout", "weft.drain.timeout"],
    ["weft-publish-allowed-ips", "weft.publish.allow"],
    ["weft.publish.allow.8080/tcp", "weft.publish.allow.8080"],
    ["weft.publish.allow.08080", "weft.publish.allow.8080"],
    ["weftDrainTimeout", "weft.drain.timeout"],
    ["Weft.Hodl", "weft.hold"],
  ]) {
    it(`${key} stands for ${meant}`, () => assert.equal(meantLabel(key ?? ""), meant));
  }

  it("is the user's own if it only begins like one of Weft's", () => {
    const own = ["weft", "weftline", "weft-team", "weft_version", "weft-old", "weft_gold"];
    const similar = ["weft-holder", "weft-publisher", "weft-publish-date", "left.hold"];
    const others = ["web.publish.address", "com.acme.weft.hold", "weft.network", "traefik.enable"];
    for (const key of [...own, ...similar, ...others])
      assert.equal(meantLabel(key), undefined, key);
  });

  it("is quoted in a message if it has a space", () => {
    assert.match(
      misplacedLabels("networks", { "weft.hold ": "true" }).join(),
      /^label "weft\.hold " has no effect on networks: set weft\.hold on the service/,
    );
  });
});

it("no label is suggested for a key with another meaning", () => {
  for (const key of "http.cors http.cert http.ws scale.mem volumes.backup schedule.tz".split(" "))
    assert.equal(meantLabel(`weft.${key}`), undefined, key);
  for (const key of ["weft.http.hots", "weft.http.hostname", "WEFT_HTTP_HOST"])
    assert.equal(meantLabel(key), "weft.http.host", key);
});
