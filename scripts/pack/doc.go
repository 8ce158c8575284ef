// Command pack builds reproducible release archives. An archive depends only on the file names,
// their contents and the given timestamp:
//
//	pack DIRECTORY ARCHIVE.tar.gz|ARCHIVE.zip UNIX-TIME
//
// The directory's name becomes the archive's top-level directory. Markdown pages are adapted to the
// archive's contents (pages.go).
//
// For the Debian packages (deb/build), it converts a generated page of docs/reference to manual pages:
//
//	pack man REFERENCE DIRECTORY VERSION UNIX-TIME
//
// For pip, it writes the client in a directory to a wheel:
//
//	pack wheel DIRECTORY DIST VERSION OS/ARCH UNIX-TIME
//
// It also prints the file name prefix of a version's wheels:
//
//	pack wheel-name VERSION
//
// Only scripts/release uses it.
package main
