/*
 * slots.c — requests of cluster-aware clients: those that came by the slot port.
 *
 * These clients know the slots and want to talk to the leader themselves.  A key that another node
 * leads is answered with MOVED and that node's slot port; what is led here runs as on the plain
 * port.  Both answers are definite: a request that is sent elsewhere was not done here.
 *
 *   keys in several slots      CROSSSLOT, whether or not one partition holds them all
 *   level ANY                  reads run on this node's replica
 *   READONLY                   reads run as on the plain port, but at ANY while no leader answers
 *   no leader known            waits for one, as on the plain port: while leadership is handed over
 *                              clients see no error
 *   a leader without slot port passed on, as on the plain port
 *   a key of a family          goes to the leader of its slot, which passes it on: a MOVED to the
 *                              family's leader would spoil the client's map of the slots
 *   KEYS, SCAN, DBSIZE ...     what this node leads: such clients ask all nodes and add up
 *                              (with slot-port-per-node a replica answers for its master)
 *
 * Read next: services/admin/cmd_slots.c, route/route.c.
 */
#include "request/front/front_internal.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/text.h"
#include "config/config.h"
#include "meta/members.h"
#include "partition/snapshot/snapshots.h"
#include "replication/consensus.h"
#include "request/exec/read/local_reads.h"
#include "services/admin/admin.h"
#include "services/table.h"

static bool refuse(struct dispatch *dispatch, struct request *request, const char *message)
{
    request_reject(dispatch, request, message);
    return false;
}

/* The slot of all keys from `first` on; -1 when there are several. */
static int32_t slot_of_keys(const struct request *request, const struct slice *first)
{
    uint16_t slot = hash_slot(*first);
    for (struct key_walk walk = { 0 };
         command_key_next(request->command, request->argc, request->argv, &walk);) {
        if (hash_slot(request->argv[walk.at]) != slot) {
            return -1;
        }
    }
    return slot;
}

/* A key of a family may lie in another group than its slot. */
static bool key_lacks_leader(const struct dispatch *dispatch, const struct request *request)
{
    const struct shard *shard = dispatch->shard;
    const struct slice *key = command_first_key(request->command, request->argc, request->argv);
    ASSERT(key != NULL);
    const struct replica *replica =
        consensus_replica(shard->consensus, keyspace_partition(&shard->keyspace, *key));
    return !replica->is_vacant && local_reads_lack_leader(dispatch, replica);
}

/* True when this node's replica may answer, whoever leads. */
static bool may_read_replica(const struct dispatch *dispatch, struct request *request,
                             const struct replica *replica)
{
    bool is_read = (request->command->flags & (COMMAND_READ | COMMAND_WRITE)) == COMMAND_READ;
    bool is_watching = !conn_is_plain(request->conn); /* as in request_level */
    if (!is_read || is_watching || replica->is_fetching || replica->is_vacant) {
        return false;
    }
    bool is_readonly =
        conn_info(request->conn)->settings.read_only && request->consistency == CONSISTENCY_DEFAULT;
    if (is_readonly &&
        (dispatch->config->readonly_stale_reads || key_lacks_leader(dispatch, request))) {
        request->consistency = CONSISTENCY_ANY;
    }
    return is_readonly || request_level(dispatch, request) == CONSISTENCY_ANY;
}

/* False when the client was told where else to go. */
static bool is_served_here(struct dispatch *dispatch, struct request *request, uint32_t slot)
{
    const struct shard *shard = dispatch->shard;
    uint32_t partition = slot >> shard->keyspace.slot_shift;
    const struct replica *replica = consensus_replica(shard->consensus, partition);
    if (replica_is_leader(replica) || may_read_replica(dispatch, request, replica)) {
        return true;
    }
    const struct member *leader = members_find(dispatch->members, replica->leader);
    bool is_known = leader != NULL && leader->number != shard->consensus->options.node;
    if (!is_known || leader->slot_port == 0) {
        bool waits = (request->command->flags & (COMMAND_READ | COMMAND_WRITE)) != 0;
        return waits || refuse(dispatch, request, "CLUSTERDOWN Hash slot not served");
    }
    request_rejectf(dispatch, request, "MOVED %u %.63s:%u", slot, member_client_host(leader),
                    leader->slot_port);
    return false;
}

/* True unless another node shows the partition to these clients. */
static bool is_shown_here(const struct dispatch *dispatch, const struct replica *replica)
{
    const struct member *leader = members_find(dispatch->members, replica->leader);
    return replica_is_leader(replica) || leader == NULL || leader->slot_port == 0;
}

static void route_over_shown(struct dispatch *dispatch, struct request *request)
{
    const struct shard *shard = dispatch->shard;
    bool shown[PARTITIONS_MAX];
    for (uint32_t i = 0; i < shard->keyspace.count; i++) {
        shown[i] = is_shown_here(dispatch, consensus_replica(shard->consensus, i));
    }
    if (dispatch->config->slot_port_per_node &&
        memchr(shown, true, shard->keyspace.count) == NULL) {
        slots_counted(&(struct command_ctx){ .host = dispatch->host, .conn = request->conn },
                      shown);
    }
    route_keyspace(dispatch, request, shown);
}

/* The slot whose keys CLUSTER COUNTKEYSINSLOT or GETKEYSINSLOT wants to see; -1: something else, or
 * no slot. */
static int32_t slot_to_look_at(const struct request *request)
{
    int64_t slot = -1;
    command_fn *run = request->command->run;
    bool looks_at_slot =
        run == cluster_countkeysinslot_command || run == cluster_getkeysinslot_command;
    if (!looks_at_slot || !text_to_i64(request->argv[2], &slot)) {
        return -1;
    }
    return slot >= 0 && slot < SLOTS_COUNT ? (int32_t)slot : -1;
}

/* False: the command runs here, where it finds all keys of the slot, or refuses its arguments. */
static bool asks_families(struct dispatch *dispatch, struct request *request, uint16_t slot)
{
    int64_t wanted = INT64_MAX;
    if (dispatch->shard->keyspace.families == NULL || shard_is_one_group(dispatch->shard) ||
        (request->argc > 3 && !text_to_i64(request->argv[3], &wanted)) || wanted < 0) {
        return false;
    }
    route_keys_in_slot(dispatch, request, slot, (uint64_t)wanted);
    return true;
}

bool slots_admit(struct dispatch *dispatch, struct request *request)
{
    ASSERT(request->command != NULL);
    ASSERT(request->conn != NULL);
    uint32_t kind = request->command->flags & (COMMAND_KEYSPACE | COMMAND_WRITE);
    if (kind == COMMAND_KEYSPACE && !consensus_leads_whole(dispatch->shard->consensus) &&
        request->command->prepare == NULL) {
        route_over_shown(dispatch, request);
        return false;
    }
    const struct slice *key = command_first_key(request->command, request->argc, request->argv);
    int32_t slot = key != NULL ? slot_of_keys(request, key) : slot_to_look_at(request);
    if (slot < 0) {
        return key != NULL ? refuse(dispatch, request, route_crossslot) : true;
    }
    return is_served_here(dispatch, request, (uint32_t)slot) &&
           (key != NULL || !asks_families(dispatch, request, (uint16_t)slot));
}
