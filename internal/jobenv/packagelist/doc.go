// Package packagelist defines the file in which a job carries the packages of its submitter's Python
// environment. rc generates the file and adds it to the upload, so the cluster stores, repeats and
// compares it like any other file. The host installs its packages before it runs the job's setup,
// and checks the result against it.
//
// The file contains only names, versions, hashes and relative paths, never a URL or an index
// setting. It is stored with jobs, so the format may only gain new kinds of lines.
//
// Start with List in list.go.
package packagelist
