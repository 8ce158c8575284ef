// Package vm boots a Debian guest with systemd and cgroup v2 in QEMU. It tests behavior that a
// container cannot reproduce: the shipped systemd units, cgroup delegation, logind and reboots.
//
// It installs nothing on this machine, and the guest has no network device. Packages are downloaded
// once, into the user's cache directory. Without KVM, the guest is about ten times slower.
//
// Start with Boot and Machine.Run. The tests in host_test.go share one guest. Each rcd init test in
// fresh_test.go boots its own guest, and runs additional machines as containers inside it.
// The tests in lab_test.go add LDAP, NFS and autofs to such a guest, and follow docs/operate/lab.md.
package vm
