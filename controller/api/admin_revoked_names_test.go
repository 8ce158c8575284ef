package api

import (
	"fmt"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestARevokedNameNeedsSameUser(t *testing.T) {
	withIssuer(t, func(t *testing.T, c *cluster, n *node) {
		token := func(secret, role, more string) string {
			return fmt.Sprintf(`{"hash":%q,"name":"ann","role":%q%s}`, hashOf(secret), role, more)
		}
		const sameUser = `,"same_user":true`
		// An earlier feature level refuses no name, and accepts the field.
		n.ask("POST", "/v1/tokens", token("rc_first", "client", sameUser), 201)
		n.ask("PATCH", "/v1/people/zoe", `{"issuer":"staff","subject":"1"`+sameUser+`}`, 200)
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelRevokedNames})
		c.must(&command.FeatureRaise{Level: command.LevelRevokedNames})

		n.ask("DELETE", "/v1/tokens/ann", "", 200)
		n.refuses(command.NameRevoked, "POST", "/v1/tokens", adminToken, token("rc_new", "client", ""))
		n.refuses(command.BadRequest, "POST", "/v1/tokens", adminToken, token("rc_new", "agent", sameUser))
		n.ask("POST", "/v1/tokens", token("rc_new", "client", sameUser), 201)

		c.token("rc_bob", "bob", model.RoleClient, 0)
		n.ask("DELETE", "/v1/tokens/bob", "", 200)
		n.refuses(command.NameRevoked, "PATCH", "/v1/people/bob", adminToken, `{"issuer":"staff","subject":"2"}`)
		n.ask("PATCH", "/v1/people/bob", `{"issuer":"staff","subject":"2"`+sameUser+`}`, 200)
		wantSame(t, n.signIn("rc_bob2", "2 bob", ""), "bob")
	})
}
