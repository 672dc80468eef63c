# Builds the image from source. That is a full release build, so most changes do not trigger it.
name: Image

on:
  pull_request:
    paths: [Dockerfile, .dockerignore, packaging/image.sh]
  schedule:
    - cron: "43 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - run: docker build --build-arg "WELLHEAD_COMMIT=$GITHUB_SHA" --tag wellhead .
      - run: .github/test-image wellhead
