// Package mask replaces secret values by asterisks, in texts and in streams. Each byte that belongs to an
// occurrence of a value becomes one asterisk, so lengths and offsets never change. It finds no encoded
// copies. The shim imports it, so it uses only small parts of the standard library.
//
// Start with New and Stream.Next. Styled is for output with colours.
package mask
