// Package cluster tests Holdfast clusters end to end. It kills, stops, pauses and partitions real
// server processes while clients record every response, and then checks the recorded history
// against the guarantees.
//
// All nodes use the ports 7620 and 7621. Each has its own loopback address (127.x.y.z) or, in tests
// that partition the network, its own network namespace. The tests run only on Linux.
//
// With -short, only a sample runs. The gate leaves out the tests that use a browser or the examples.
package cluster
