package definitions

import "github.com/polylog-mq/polylog/internal/ops"

// FollowCopied is Follow for a node without a mirror, to which the earlier document was copied.
func FollowCopied(n ops.Node, earlier, document []byte) error {
	copied, err := readShared(earlier)
	if err != nil {
		return err
	}
	source, local, owned, err := loadBothSides(n, document)
	if err != nil {
		return err
	}
	for _, x := range copied.shared() {
		owned[x.key] = x.part == "exchanges" || x.part == "bindings"
	}
	_, err = follow(n, source, local, owned, nil)
	return err
}
