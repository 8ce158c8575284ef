// Command migration converts version 0.1.0 data directories. scripts/migrate builds and runs it. It
// never writes to the old directories, and leaves decoding the old formats to the separate export
// program. Start with migrate in main.go.
package main
