# Proposes updates of npm packages and actions. docs/internals/releases.md has those of conda-forge's Node.js and of etcd.
version: 2
updates:
  - package-ecosystem: npm
    directory: /
    schedule:
      interval: weekly
    # A hijacked version is usually withdrawn within days. Security updates do not wait.
    cooldown:
      default-days: 7
    versioning-strategy: increase
    commit-message:
      prefix: deps
    groups:
      nodejs:
        patterns: ["node-linux-*", "node-darwin-*", "node-bin-*", "@types/node"]
      # The generated code must match its runtime.
      protobuf:
        patterns: ["@bufbuild/*"]
      development:
        dependency-type: development
        update-types: [minor, patch]
    # A new major version of Node.js changes what hosts need.
    ignore:
      - dependency-name: "node-*"
        update-types: ["version-update:semver-major"]
      - dependency-name: "@types/node"
        update-types: ["version-update:semver-major"]

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    commit-message:
      prefix: ci
