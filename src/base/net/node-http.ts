/** node:http without its unused parts. An `import` evaluates all exports, and the one named WebSocket loads 12 MB. */
export const { Agent, createServer, request } = process.getBuiltinModule("node:http");
