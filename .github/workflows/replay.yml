name: replay

on:
  workflow_dispatch:
    inputs:
      seed-or-plan:
        description: A seed, or the path of a plan in the repository
        required: true
      focus:
        description: The focus of the seed
        type: choice
        options:
          - everything
          - crashes
          - founding
          - members
          - backups
          - lifecycle
          - values
          - failover
          - repair
          - discovery
          - recipes
          - upgrades
          - production
          - anything

permissions:
  contents: read

jobs:
  replay:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - run: ci/workflows/setup
      # The inputs are variables, so that the shell does not interpret them.
      - run: ci/sim replay "$SEED_OR_PLAN" target/sim-replay "$FOCUS"
        env:
          SEED_OR_PLAN: ${{ inputs.seed-or-plan }}
          FOCUS: ${{ inputs.focus }}
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: replay
          path: target/sim-replay
