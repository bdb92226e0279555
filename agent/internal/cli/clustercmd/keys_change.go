package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/x/suggest"
)

// keyChange is one run of 'gossip keys' with -install, -use or -remove.
type keyChange struct {
	cli   *cli.Env
	cl    *client.Client
	form  cli.Format
	op    keyOperation
	key   string
	force bool
}

// run makes the change and prints its result. An install checks the members afterwards. The other
// changes check them first, because a member that loses contact cannot be repaired from here.
func (k *keyChange) run(ctx context.Context) error {
	if err := keyStart(k.cli, k.form, k.op.start); err != nil {
		return err
	}

	var (
		resp  api.KeyResponse
		risks []api.KeyRisk
		err   error
	)
	if k.op.command == api.CommandInstallKey {
		resp, risks, err = k.install(ctx)
	} else {
		risks, err = k.check(ctx)
		if err == nil {
			resp, err = k.op.call(k.cl, ctx, k.key)
		}
	}
	return keyResult(k.cli, k.form, k.op.failed, resp, risks, err, fmt.Sprintf("==> %s\n", k.op.done))
}

// install installs the key, and then looks for members that do not have it.
func (k *keyChange) install(ctx context.Context) (api.KeyResponse, []api.KeyRisk, error) {
	resp, err := k.op.call(k.cl, ctx, k.key)
	answersMissing := resp.NumResp < resp.NumNodes
	if err != nil && !answersMissing {
		return resp, nil, err
	}

	risks, checkErr := k.check(ctx)
	if checkErr != nil && resp.NumErr == 0 {
		err = nil // it only reports that members did not answer, and checkErr names them
	}
	return resp, risks, errors.Join(err, checkErr)
}

// check asks the agent which members the change of keys would lock out. A certain risk is an error,
// or with -force a warning. A risk is uncertain if the member cannot report whether it has a keyring
// file, and that is always only a warning.
// It is tested in agent/cmd/gossip/testdata/keys.txtar.
func (k *keyChange) check(ctx context.Context) ([]api.KeyRisk, error) {
	risks, err := k.cl.CheckKey(ctx, k.op.command, k.key)
	if err != nil && k.force {
		k.warnf("members that would be locked out are not known: %v", err)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	var certain, unknown []string
	reasons := map[string]bool{}
	for _, r := range risks {
		if !r.Certain() {
			unknown = append(unknown, output.Clean(r.Member))
			continue
		}
		certain = append(certain, output.Clean(r.Member))
		reasons[r.Reason] = true
		if k.force {
			k.warnf("%s %s", output.Clean(r.Member), output.Clean(r.Text))
		}
	}

	if len(certain) > 0 && !k.force {
		return risks, errors.New(k.refusal(certain, reasons))
	}
	if len(unknown) > 0 {
		k.warnf("Serf members do not report whether they have a keyring file. "+
			"Without one, a restart brings back the old key: %s",
			strings.Join(unknown, ", "))
	}
	return risks, nil
}

func (k *keyChange) warnf(format string, args ...any) {
	k.cli.Warnf(format, args...)
}

// refusal returns an error text with the members and the next steps.
func (k *keyChange) refusal(members []string, reasons map[string]bool) string {
	names := strings.Join(members, ", ")
	text := "nothing was changed, because these members would lose contact with the cluster: " + names + "."
	if k.op.command == api.CommandInstallKey {
		text = "these members do not have the key, all others do: " + names + "."
	}
	for _, advice := range []struct{ reason, text string }{
		{api.KeyMemberAbsent, "Wait until failed members are back, then install the key again; " +
			"or run '" + suggest.Command("gossip force-leave NAME") + "' if they will not return."},
		{api.KeyMissing, "Install the key again with -install."},
		{api.KeyInUse, "Change the primary key with -use first."},
		{api.KeyNotSaved, "Start members that have no keyring file with -keyring-file (see '" +
			suggest.Command("gossip keys init -h") + "')."},
	} {
		if reasons[advice.reason] {
			text += " " + advice.text
		}
	}
	return text + " To ignore these members, add -force."
}
