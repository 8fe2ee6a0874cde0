/*
 * known.c — how far the groups' logs are known to be committed (run.h).
 */
#include "request/exec/txn/coordinator/run/run.h"

/* Only RECOVER takes back what was committed, and that begins a term. */
uint64_t known_index(const struct txns *txns, uint32_t partition)
{
    const struct replica *replica = consensus_replica(txns->shard->consensus, partition);
    const struct known *known = &txns->known[replica->first];
    uint64_t told = known->term == replica->term ? known->index : 0;
    return !replica->is_vacant && replica->applied > told ? replica->applied : told;
}

void known_note(struct txns *txns, uint32_t partition, uint64_t applied)
{
    const struct replica *replica = consensus_replica(txns->shard->consensus, partition);
    txns->known[replica->first] = (struct known){ replica->term, applied };
}
