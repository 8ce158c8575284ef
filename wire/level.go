package wire

import "strings"

// HeldLevel returns a message that names the controllers whose max_feature_level setting keeps the
// cluster from enabling newer features, and says what to do. It returns "" if there are none.
func HeldLevel(peers []RaftPeer) string {
	var ids []string
	for _, p := range peers {
		if p.HeldLevel != 0 {
			ids = append(ids, p.ID)
		}
	}
	if ids == nil {
		return ""
	}
	return "max_feature_level holds the level on " + strings.Join(ids, ", ") +
		"; to complete the upgrade, which cannot be undone, remove the key from controller.yaml and reload rcd-serve"
}
