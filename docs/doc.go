// Package docs finds the commands in the documentation, so that tests can check them, and writes the
// pages that are generated from the code.
//
// Code blocks with the language sh are scripts: jepsen/e2e runs those of each page in order on a
// test cluster. The tests of cmd/rc and cmd/rcd parse every command of the documentation.
//
// The runbooks of the manual are sections for several machines. TestRunbooks in jepsen/install runs
// all their Steps as they are written, as root on machines with systemd.
//
// Only tests import this package. Start with Pages and Check.
package docs

//go:generate ../scripts/reference
