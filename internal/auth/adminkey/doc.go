// Package adminkey gives administrators on a controller's machine access to the cluster when the
// local socket is unavailable, because the controller is down or its disk is full. The controller
// stores the controller addresses and one of its own certificates in a file next to the socket, and
// rc connects with that certificate.
//
// The file must never grant more access than the data directory does. It is as private as the
// socket, and controllers reject the certificate whenever they would reject its owner.
//
// Start with Key.
package adminkey
