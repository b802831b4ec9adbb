package database

import _ "embed"

// TransferScript is the part of each engine's script that implements ActionReceive, and waits for a new store.
//
//go:embed transfer.sh
var TransferScript string
