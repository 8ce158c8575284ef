// Command pack writes a directory to an archive whose bytes depend only on names, contents and the given time:
//
//	pack DIRECTORY ARCHIVE.tar.gz|ARCHIVE.zip UNIX-TIME
//
// All files in the archive are below the name of the directory. Markdown pages are adapted to what the
// archive contains (pages.go). Only scripts/release uses it.
package main
