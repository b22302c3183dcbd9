/** An MQTT broker with a subscriber, and a sensor that only sends. A retained message has to survive. */

import { runOk } from "../../../src/lab/process.ts";
import { Dialogue, REQUEST_MS } from "../clients/dialogue.ts";
import { imageOf, type Program } from "../program.ts";

const CONFIG = `user root
listener 1883
allow_anonymous true
connection_messages false
persistence true
persistence_location /data/
autosave_interval 1
`;
const PUBLISH = ["mosquitto_pub", "-h", "mosquitto", "--retain"];
const SUBSCRIBE = ["mosquitto_sub", "-h", "mosquitto"];

export const mosquitto: Program = {
  name: "mosquitto",
  image: imageOf("exec mosquitto -c /etc/mosquitto.conf", {
    programs: { "/usr/sbin/mosquitto": "mosquitto" },
    files: { "/etc/mosquitto.conf": CONFIG },
  }),
  stack: `
services:
  mosquitto:
    image: mosquitto
    environment: [VERSION=$VERSION]
    volumes: ["data:/data"]
    stop_grace_period: 30s
    deploy:
      endpoint_mode: dnsrr
      placement: { constraints: [node.hostname==n3] }
volumes: { data: {} }
`,
  client() {
    const sensor = Dialogue.withCommand([...PUBLISH, "-t", "value", "--stdin-line"]);
    const subscriber = Dialogue.withCommand([...SUBSCRIBE, "-t", "value"]);
    let hasPublished = false;
    return {
      async use(id) {
        sensor.send(`${id}\n`);
        await subscriber.ask("", new RegExp(`^${id}$`)).catch((error) => {
          sensor[Symbol.dispose]();
          throw error;
        });
      },
      async check() {
        const limit = { timeoutMs: REQUEST_MS };
        if (!hasPublished) await runOk([...PUBLISH, "-q", "1", "-t", "setting", "-m", "on"], limit);
        hasPublished = true;
        // The broker's version comes first only if the setting is gone.
        const topics = ["-t", "setting", "-t", "$SYS/broker/version"];
        const first = await runOk([...SUBSCRIBE, ...topics, "-C", "1"], limit);
        return { harm: { "lost retained messages": first === "on\n" ? 0 : 1 } };
      },
    };
  },
};
