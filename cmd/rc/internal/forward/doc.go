// Package forward implements rc forward. It relays local connections to a port in a hold or job,
// and local HTTP requests to a service.
//
// Start with port.go for ports and service.go for services.
package forward
