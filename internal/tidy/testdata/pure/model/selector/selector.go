// Package selector reads the environment.
package selector

import _ "os" // want "import of os"
