// Command pack writes a directory to an archive whose bytes depend only on names, contents and the given time:
//
//	pack DIRECTORY ARCHIVE.tar.gz|ARCHIVE.zip UNIX-TIME
//
// All files in the archive are below the name of the directory. Markdown pages are adapted to what the
// archive contains (pages.go).
//
// For the Debian packages (deb/build), it converts a generated page of docs/reference to manual pages:
//
//	pack man REFERENCE DIRECTORY VERSION UNIX-TIME
//
// For pip, it writes the client in a directory to a wheel:
//
//	pack wheel DIRECTORY DIST VERSION OS/ARCH UNIX-TIME
//
// It also prints how the file names of the wheels of a version begin:
//
//	pack wheel-name VERSION
//
// Only scripts/release uses it.
package main
