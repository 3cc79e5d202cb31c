"""Why the model has no rule for an operation or policy of the table: {reason: names}. See coverage.py."""

REASONS = {
    "A route without a command. The world has no web gateway. `web_api` calls each route with each role.": [
        "DELETE /tokens/{id}", "GET /clients", "GET /disks", "GET /fsck", "GET /health", "GET /history",
        "GET /keys/data", "GET /keys/nodes", "GET /load/history", "GET /locks", "GET /mounts", "GET /nodes",
        "GET /operations", "GET /quotas", "GET /site-verification", "GET /snapshots", "GET /space", "GET /tokens",
        "GET /volumes/{volume}/audit", "GET /volumes/{volume}/changes", "GET /volumes/{volume}/consumers",
        "GET /volumes/{volume}/directories", "GET /volumes/{volume}/search", "GET /volumes/{volume}/snapshots",
        "PATCH /volumes/{volume}/qos", "POST /volumes/{volume}/client-tokens", "POST /volumes/{volume}/clients/revoke",
        "POST /volumes/{volume}/conflicts/resolve", "POST /volumes/{volume}/consumers/delete",
        "PUT /nodes/{node}/rack", "PUT /tier/retention"],
    "Floating addresses need an interface of their own for each node.": ["GET /addresses"],
    "It changes the set of nodes, which is fixed in a playground of one or three. See `grow` and `leaving`.": [
        "cluster add-node", "cluster remove-node", "cluster replicas", "node drain", "node remove", "node replace",
        "node token", "node tokens", "node cancel-token"],
    "It only writes a local file, before there is a cluster.": ["cluster init"],
    "It matters only with processes or data of an older release, and a world has one executable. See `upgrade`.": [
        "cluster min-client", "cluster tls", "cluster upgrade", "keys encrypt"],
    "It needs other key options or cluster files for the nodes, which a playground does not take. See `keys`.": [
        "keys rewrap", "keys secret begin", "keys secret finish", "unlock"],
    "It governs notifications, which no promise covers; `status` shows a silenced alert all the same.": [
        "alert silence", "alert silences", "alert test", "alert unsilence"],
    "It shows load, prices or a history in time, which the model does not have.": [
        "top", "events", "tier advise", "tier prices"],
    "It concerns the metrics pages or a bare store, and touches no volume.": ["cluster certificate", "tier test"],
    "It would end the backup that the last check reads. See `tier`.": ["tier off"],
    "The model keeps no list of acts to compare the records with; it only verifies their chain. See `audit`.": [
        "audit export", "audit show", "audit trim"],
    "It deletes, snapshots or locks files at a moment that the product chooses, so no state of the model matches.": [
        "cache=", "ttl=", "snapshots=", "retention-after="],
}
