// Package textfile reads text that people write or paste. Editors, shells and chat programs store the
// same text in different bytes; every reader of such text gets it from here, in one form. The package
// never guesses an encoding that the bytes do not prove.
//
// Start with Decode in textfile.go. json.go prepares JSON, and pasted.go single values such as tokens.
package textfile
