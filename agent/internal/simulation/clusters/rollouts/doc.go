// Package rollouts tests rollouts and deploys with whole clusters in virtual time. It has only tests.
// In the folder of package rollout, they would make Go compile most of the agent a second time.
package rollouts
