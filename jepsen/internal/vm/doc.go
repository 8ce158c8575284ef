// Package vm boots a Debian guest with systemd on pure cgroup v2 in QEMU, for tests of what a
// container cannot show: the shipped units, delegated cgroups, logind and reboots.
//
// It installs nothing on this machine, and the guest has no network device. Packages are downloaded
// once, into the user's cache directory. Without KVM, the guest is about ten times slower.
//
// Start with Boot and Machine.Run. The tests of a running host share one guest: see host_test.go. Each
// test of rcd init boots its own, with further machines as containers in it: see fresh_test.go.
package vm
