// Package ages tracks file ages without the wall clock, so that a wrong or corrected clock cannot
// cause files to be deleted. Ages advance with the monotonic clock while the process runs, and are
// saved across restarts. An age may be underestimated, but never overestimated.
//
// Start with Book.
package ages
