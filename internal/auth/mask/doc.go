// Package mask redacts secrets in strings and streams. Each byte of a secret becomes one asterisk,
// so lengths and offsets never change. Encoded forms, such as base64, are not detected. The shim
// imports this package, so it uses only small parts of the standard library.
//
// Start with New and Stream.Next. Styled handles colored output.
package mask
