// Package install installs the product in each way that docs/operations/by-hand.md describes, and deploys an app with it.
//
// Each test has namespaces of its own, in which /etc, /usr and /var are overlays and the checkout is hidden, so this
// machine stays as it is. dpkg, make, systemd-sysusers and man are real; systemctl is a stand-in. It needs Linux and root.
package install
