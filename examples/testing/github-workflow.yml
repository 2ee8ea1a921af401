# Copy to .github/workflows/test.yml, and set the repository variables KAPELL_REPOSITORY (owner/name) and KAPELL_COMMIT.
# The tests need no Docker, no service container and no cluster.
name: test
on: [push, pull_request]
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-latest
    steps:
    - uses: actions/checkout@v4
      with: {path: app}
    - uses: actions/setup-dotnet@v4
      with: {dotnet-version: 11.0.x}
    - uses: actions/cache@v4
      id: packages
      with: {path: packages, key: "kapell-${{ vars.KAPELL_COMMIT }}"}
    - uses: actions/checkout@v4
      if: steps.packages.outputs.cache-hit != 'true'
      with: {repository: "${{ vars.KAPELL_REPOSITORY }}", ref: "${{ vars.KAPELL_COMMIT }}", path: kapell}
    - run: kapell/package libraries "$GITHUB_WORKSPACE/packages"
      if: steps.packages.outputs.cache-hit != 'true'
    # If your nuget.config names the source kapell already, use "update source kapell --source FOLDER".
    - run: dotnet nuget add source "$GITHUB_WORKSPACE/packages" --name kapell
      working-directory: app
    - run: dotnet test
      working-directory: app
      env:
        KAPELL_TEST_LOGS: ${{ runner.temp }}/kapell-logs
    - uses: actions/upload-artifact@v4
      if: failure()
      with: {name: kapell-logs, path: "${{ runner.temp }}/kapell-logs"}
