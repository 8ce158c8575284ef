name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 4 * * 1" # vulnerabilities are also published while nothing changes here

permissions:
  contents: read

env:
  # The latest patch of it. go.mod names the first one, which scripts/release refuses.
  GO_VERSION: "1.26"

jobs:
  test:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests build the released commits
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: ${{ env.GO_VERSION }}
          check-latest: true
          cache: false # root has its own caches
      - name: Run .ci/run as root
        # Git refuses a clone of another user, so root gets a copy. Ubuntu's package chromium is a
        # snap, which cannot read the files of tests.
        run: |
          sudo cp -R "$GITHUB_WORKSPACE" /srv/rc
          sudo -H env PATH="$PATH" CHROMIUM=google-chrome bash /srv/rc/.ci/run

  govulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: ${{ env.GO_VERSION }}
          check-latest: true
      - run: go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...
