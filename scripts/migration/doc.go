// Command migration converts data directories of version 0.1.0. scripts/migrate builds and runs it.
// It never writes to the old directories. Only the program export decodes the old formats.
package main
