// Package loopfs mounts small file systems for disk fault injection. A test can make them hang,
// fill up, or become read-only after an error. The package never leaves a file system frozen or
// mounted, even if the test is killed.
package loopfs
