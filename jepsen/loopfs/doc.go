// Package loopfs mounts small file systems whose faults a test controls: they stop to respond, are full, or become
// read-only after an error. Only tests use it. Nothing stays frozen or mounted, even if the test is killed.
package loopfs
