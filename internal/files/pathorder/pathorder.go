package pathorder

import "cmp"

// Compare orders slash-separated paths as a depth-first walk does: by name, with each directory
// immediately followed by its contents.
func Compare(a, b []byte) int {
	for i := range min(len(a), len(b)) {
		switch {
		case a[i] == b[i]:
		case a[i] == '/':
			return -1
		case b[i] == '/':
			return 1
		default:
			return cmp.Compare(a[i], b[i])
		}
	}
	return cmp.Compare(len(a), len(b))
}
