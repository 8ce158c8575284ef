// Package mounttable reads which file systems are mounted, and which ones should be. It never
// accesses those file systems, so it works while a file server is down.
package mounttable
