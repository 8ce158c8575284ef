// Package stored reads the job results that the controllers store. It also decides, for rc cp and
// rc fetch, which ranks to read and whether to ask their hosts instead. It never contacts a host or
// writes to disk.
//
// Start with Open in results.go, and SourceOf in source.go.
package stored
