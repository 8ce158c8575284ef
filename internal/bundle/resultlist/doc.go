// Package resultlist is the format in which an agent lists the results in the directory of a job. Only the agent
// can distinguish them from the other files, and only a copy has a connection to the owner. So the agent writes the list to a
// pipe, and the copy passes the bytes on without reading them (filecopy.ListResults).
package resultlist
