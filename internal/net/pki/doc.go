// Package pki creates the certificates of a cluster and checks them.
//
// All controllers derive the same certificate authority (CA) from the cluster secret, so no key is
// stored or sent. Each controller issues its own certificate in memory. Clients and agents have no
// certificates. They know the pin of the CA, which is the hash of its public key, and send a token
// once they have checked it.
//
// No date ends a cluster: certificates are valid from 1970 to 9999, and clocks are not checked. To
// exclude a controller, change the secret with Keyring.Replace.
//
// It must never write a secret or a key anywhere.
//
// Start with NewAuthority, Keyring and Pin.
package pki
