package journeys

// prepareCI gives the host outside the program without an agent, and a user without rights on edge.
func (c *cluster) prepareCI() {
	c.Helper()
	c.run(edge, "sudo useradd -m ci; sudo cp -r .ssh ~ci; sudo chown -R ci ~ci/.ssh")
	c.run(outside, "ssh edge cat /usr/bin/gossip | sudo install /dev/stdin /usr/local/bin/gossip")
}
