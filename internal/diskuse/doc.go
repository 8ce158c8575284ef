// Package diskuse adds up the disk usage that hosts report, for the API, the metrics and warnings.
//
// Many hosts can mount the same network share, and its volumes must count only once.
package diskuse
