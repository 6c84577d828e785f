# Shows on a pull request what it would change in nginx's sites, and deploys the directory sites after the merge.
# Save it as .github/workflows/syncagent.yml. docs/remote.md explains the variables and secrets.
name: syncagent

on:
  pull_request:
    paths: [sites/**]
  push:
    branches: [main]
    paths: [sites/**]

permissions:
  contents: read

# One import at a time, so that a slow job cannot overwrite a later one.
concurrency: syncagent-${{ github.ref }}

defaults:
  run:
    shell: bash # with pipefail

jobs:
  sites:
    runs-on: ubuntu-latest
    # Forks get no secrets.
    if: github.event_name == 'push' || github.event.pull_request.head.repo.full_name == github.repository
    environment: ${{ github.event_name == 'push' && 'production' || 'preview' }}
    env:
      SYNCAGENT_SERVER: ${{ vars.SERVER }}
    steps:
      - uses: actions/checkout@v4
        with:
          # The tip of the branch. Otherwise a job that is run again imports its old commit, and undoes later merges.
          ref: ${{ github.ref }}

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

      - name: Diff
        if: github.event_name == 'pull_request'
        env:
          KEY: ${{ secrets.KEY }}
        run: |
          syncagent import sites /config/nginx/sites-enabled --delete --diff \
            --ca "$RUNNER_TEMP/ca.crt" --key-file <(printenv KEY) >"$RUNNER_TEMP/diff"
          # Indented lines are a block of code, whatever the values hold.
          sed 's/^/    /' "$RUNNER_TEMP/diff" >>"$GITHUB_STEP_SUMMARY"

      - name: Import
        if: github.event_name == 'push'
        env:
          KEY: ${{ secrets.KEY }}
        run: |
          syncagent import sites /config/nginx/sites-enabled --delete --wait all --for triggered \
            --ca "$RUNNER_TEMP/ca.crt" --key-file <(printenv KEY)
