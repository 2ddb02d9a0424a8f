"""What the suites share: processes, clusters, a proxy, test data and the test runner."""
