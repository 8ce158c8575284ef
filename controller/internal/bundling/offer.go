package bundling

import (
	"context"
	"fmt"

	"rcd/api"
	"rcd/internal/bundle"
)

var _ api.OfferBackend = (*Keeper)(nil)

// Offers implements api.OfferBackend.
func (k *Keeper) Offers() api.BundleBackend { return offers{k} }

// offers stores bundles on this controller alone. They have no lease, and are the first to be evicted.
type offers struct{ *Keeper }

func (o offers) BeginBundle(ctx context.Context, owner string, manifest []byte) (missing []bundle.Sum, _ error) {
	s, err := o.open(ctx)
	if err != nil {
		return nil, err
	}
	key := keyOf(owner, bundle.SumOf(manifest))
	if s.Has(key, key.ID) { // a job may name it, so it keeps its worth
		return nil, nil
	}
	_, share := o.c.Table().Settings().BundleLimits()
	refs, err := s.BeginOffer(ctx, key.Owner, manifest, share)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", api.ErrBundleNoRoom, err)
	}
	for _, ref := range refs {
		missing = append(missing, ref.Sum)
	}
	return missing, nil
}

func (o offers) PutBundleObject(ctx context.Context, owner string, id, sum bundle.Sum, object []byte) error {
	s, err := o.open(ctx)
	if err == nil {
		err = s.Put(ctx, keyOf(owner, id), sum, object)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", api.ErrBundleNoRoom, err)
	}
	return nil
}

func (offers) StoreBundle(context.Context, string, bundle.Sum) (api.BundleProgress, error) {
	return api.BundleProgress{Stored: true}, nil
}
