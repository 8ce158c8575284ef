// Package login loads the user's cluster credentials from environment variables, the rc
// configuration file and the logins saved by rc login. Both rc and package client use it. It never
// sends requests itself.
//
// Start with Load in owner.go and configOf in login.go. job.go adds the job token when the process
// runs inside a job.
package login
