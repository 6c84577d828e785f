# Shows on a pull request what it would change in the fleet, applies deploy.yaml after the merge, and looks for drift every night.
# Save it as .github/workflows/syncagent.yml. docs/git.md explains the variables and secrets.
name: syncagent

on:
  pull_request:
  push:
    branches: [main]
  schedule:
    - cron: "17 3 * * *"

permissions:
  contents: read

# One apply at a time, so that a slow job cannot overwrite a later one.
concurrency: syncagent-${{ github.event_name }}-${{ github.ref }}

defaults:
  run:
    shell: bash # with pipefail

jobs:
  fleet:
    runs-on: ubuntu-latest
    # Pull requests of forks and of Dependabot get no secrets.
    if: >-
      github.event_name != 'pull_request' ||
      (github.event.pull_request.head.repo.full_name == github.repository && github.actor != 'dependabot[bot]')
    environment: ${{ github.event_name == 'push' && 'production' || 'preview' }}
    env:
      SYNCAGENT_SERVER: ${{ vars.SERVER }}
    steps:
      - uses: actions/checkout@v7
        with:
          # The tip of the branch. Otherwise a job that is run again is refused, because its commit is behind.
          ref: ${{ github.ref }}
          # The history, by which apply recognises an older checkout. Old files are not needed for that.
          fetch-depth: 0
          filter: blob:none

      - name: Install
        env:
          PROGRAM_URL: ${{ vars.PROGRAM_URL }}
          PROGRAM_SHA256: ${{ vars.PROGRAM_SHA256 }}
          CA: ${{ vars.CA }}
        run: |
          mkdir "$RUNNER_TEMP/bin"
          curl -fsSL -o "$RUNNER_TEMP/bin/syncagent" "$PROGRAM_URL"
          echo "$PROGRAM_SHA256  $RUNNER_TEMP/bin/syncagent" | sha256sum --check
          chmod +x "$RUNNER_TEMP/bin/syncagent"
          echo "$RUNNER_TEMP/bin" >>"$GITHUB_PATH"
          printenv CA >"$RUNNER_TEMP/ca.crt"

      - name: Plan
        if: github.event_name != 'push'
        env:
          KEY: ${{ secrets.KEY }}
        run: |
          code=0
          syncagent plan deploy.yaml --keep --ca "$RUNNER_TEMP/ca.crt" --key-file <(printenv KEY) >"$RUNNER_TEMP/plan" 2>&1 || code=$?
          # Indented lines are a block of code, whatever the values hold.
          sed 's/^/    /' "$RUNNER_TEMP/plan" >>"$GITHUB_STEP_SUMMARY"
          # 10 means that something differs, which only a pull request is meant to do.
          [[ $code = 10 && $GITHUB_EVENT_NAME = pull_request ]] || exit "$code"

      - name: Apply
        if: github.event_name == 'push'
        env:
          KEY: ${{ secrets.KEY }}
          ADMIN_KEY: ${{ secrets.ADMIN_KEY }}
        run: |
          syncagent apply deploy.yaml --keep \
            --ca "$RUNNER_TEMP/ca.crt" --key-file <(printenv KEY) --admin-key <(printenv ADMIN_KEY)
