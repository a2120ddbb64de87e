version: 2
updates:
  - package-ecosystem: npm
    directory: /
    schedule: { interval: weekly }
    # Many devDependencies ship in the bundle, so they are updated like the others.
    groups:
      minor:
        update-types: [minor, patch]
    ignore:
      # The types must be those of the oldest supported Node.
      - dependency-name: "@types/node"
        update-types: ["version-update:semver-major"]
  - package-ecosystem: github-actions
    directory: /
    schedule: { interval: monthly }
