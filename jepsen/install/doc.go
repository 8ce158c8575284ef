// Package install tests what an operator installs: the archives and packages of scripts/release, and the containers
// and systemd units in deploy. The tests follow the documentation, in networks and containers of their own, which they
// remove.
//
// The tests need a Docker engine, and skip with a message where something is missing. No image is downloaded: those
// of the tests contain programs of this machine.
package install
