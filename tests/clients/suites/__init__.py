"""The test suites of other projects."""
