name: replay

on:
  workflow_dispatch:
    inputs:
      seed-or-plan:
        description: A seed, the path of a plan in the repository, or a pasted plan (in this form, the output of base64 <plan.toml)
        required: true
      focus:
        description: The focus of the seed, as after --focus
        default: everything
      commit:
        description: The commit that the failure names (by default the one that the plan names, or else the newest one of the branch)

permissions:
  contents: read

jobs:
  replay:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # for earlier commits
      - run: ci/workflows/setup
      # The inputs are variables, so that the shell does not interpret them.
      - run: ci/workflows/replay "$SEED_OR_PLAN" "$FOCUS" "$COMMIT"
        env:
          SEED_OR_PLAN: ${{ inputs.seed-or-plan }}
          FOCUS: ${{ inputs.focus }}
          COMMIT: ${{ inputs.commit }}
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: replay
          path: target/sim-replay
