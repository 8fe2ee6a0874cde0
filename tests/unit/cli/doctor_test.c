/*
 * doctor_test.c — each change to the facts of a sound cluster gives exactly its finding.
 */
#include "base/compiler.h"
#include "cli/doctor/output.h"
#include "cli/doctor/support_report.h"
#include "test.h"

/* A fact is "NODE SOURCE NAME=VALUE;" without the spaces.  NODE is a digit, or a star for all, and
 * SOURCE is one of these letters.  The first fact of a name counts. */
static const char letters[DOCTOR_SOURCES + 1] = "MIOAPTGSU";
static const char sound[] =
    "1Mzone=a;2Mzone=b;3Mzone=c;*Iready=1;*Inot_ready_reason=;*Ifiles_damaged=0;"
    "*Ipartitions_damaged=0;*Ipartitions_disputed=0;*Iserver_time_usec=5e6;*Igroups=1;"
    "*Imaybe_virtual_machine=1;*Idata_in_memory=0;*Idata_on_disk_only=0;*Imax_data=0;"
    "*Imaxmemory=8e9;*Imaxmemory_effective=8e9;*Imaxmemory_used=0;*Itotal_system_memory=16e9;"
    "*Idisk_free_bytes=19e9;*Iaof_disk_bytes=0;3Ibackup_age_seconds=9;*Ibackup_age_seconds=-1;"
    "*Icluster_secret=long;*Itls_reload_failed=0;*Ilogin_required=1;*Iconnected_clients=10;"
    "*Imaxclients=100;*Irecent_requests=9000;*Irecent_requests_spanning=0;*Iminidb_version=7;"
    "*Iminidb_cluster_version=7;*Iminidb_upgrade=none;*Iconfig_file=f;*Oseed=s;*Oredeliver=;"
    "*Ostrong-reads=readindex;*Oappendonly=yes;*Oappendfsync=always;*Osnapshot-log-size=1e9;"
    "*Oaof-segment-size=64e6;*Otls-port=1;*Oport=0;*Otls-cluster=yes;*Otls-replication=no;"
    "*Ounixsocket=;*Oslot-port=0;*Oreplica-port=0;"
    "*Otls-auth-clients=no;*Ochaos=no;*Omaxmemory-policy=noeviction;*Ometrics-port=2;"
    "*Iuptime_in_seconds=100000;*Atimeout=0;*Sreplication-factor=3;*Sgroups=on-demand;*"
    "Sindependent=;"
    "*Ilists_without_redeliver=0;*Ilists_without_redeliver_patterns=;"
    "*Isecrets_overriding_include=;*Ireplicas_without_room=0;*Inodes_too_small=0;"
    "*Udefault=on #1 ~* +@all;*Ubackup=on #2 %R~* -@all +readout;"
    "*Ushop=on #3 ~shop:* +@all -@dangerous;";

/* These facts are those of nodes that minidb-member has started, apart from their seeds. */
#define CONTAINERS "*Iconfig_file=;1Oannounce-host=1.db;2Oannounce-host=2.db;3Oannounce-host=3.db;"

static const struct {
    /* The title is NULL if there is no finding.  The text of the verdict contains `says`. */
    const char *change, *title, *says;
} cases[] = {
    { "", NULL, "0 findings on 3 nodes." },
    { "2Iready=0;2Inot_ready_reason=loading;", "node-down on 2", "loading" },
    { "2Ifiles_lost_reason=it is gone;*Ifiles_lost_reason=;", "files-lost on 2", "it is gone." },
    { "1Iraft_second_cluster=1;*Iraft_second_cluster=0;", "second-cluster on 1", "--seed" },
    { "1Ifiles_damaged=1;3Ipartitions_disputed=1;", "damage on 1, 3", "" },
    { "*Ireplicas_without_room=12;", "room", "lack 12 replicas" },
    { "*Inodes_too_small=1;", "room", "too small" },
    { "*Sreplication-factor=5;", "few-nodes", "3 of the 5" },
    { "*Sreplication-factor=2;", "few-replicas", "" },
    { "*Mzone=a;", "zones", "one zone" },
    { "2Mzone=a;", "zones", "two zones" },
    { "2Mzone=;", "zones", "names its zone" },
    { "1Oseed=;", "seed on 1", "" },
    { "1Oseed=;*Oseed=1.db:8001,2.db:8001;" CONTAINERS, NULL, "1 has no seed" },
    { "1Oseed=;*Oseed=1.db:8001,2.db:8001;1Iconfig_file=f;" CONTAINERS, "seed on 1", "" },
    { "1Oseed=;*Oseed=1.db:8001,2.db:8001;1Oannounce-host=10.0.0.1;" CONTAINERS, "seed on 1", "" },
    { "1Oseed=;*Oseed=1.db:8001;" CONTAINERS, "seed on 1", "" },
    { "2Oseed=;*Oseed=1.db:8001,2.db:8001;" CONTAINERS, "seed on 2", "" },
    { "2Iserver_time_usec=3e6;", "clocks", "of 1 is 2.0 s ahead of that of 2" },
    { "2Iserver_time_usec=6.4e6;", NULL, "" },
    { "*Ostrong-reads=lease;1Imaybe_virtual_machine=0;", "leases on 2, 3", "" },
    { "*Ostrong-reads=local;1Imaybe_virtual_machine=0;", "leases on 2, 3", "" },
    { "2Oappendfsync=everysec;", "durability on 2", "always ON 2\n  send: CONFIG REWRITE ON 2" },
    { "*Oappendfsync=no;1Iconfig_file=;", "durability on 1, 2, 3", "always ON ALL\n  note: Also" },
    { "1Oappendonly=no;1Idisk_free_bytes=?;", "durability on 1", "nothing on disk" },
    { "*Idisk_free_bytes=9e9;1Idata_in_memory=5e9;", "disk on 2, 3", "needs 18.3 GB" },
    { "1Imax_data=64e9;", "disk on 1", "needs 219.0 GB" },
    { "3Ibackup_age_seconds=-1;", "backup", "" },
    { "3Ibackup_age_seconds=100000;", "backup", "" },
    { "1Ibackup_age_seconds=?;", NULL, "" },
    { "*Iuptime_in_seconds=60;", NULL, "" },
    { "1Icluster_secret=none;", "secret on 1", "Stop all" },
    { "1Icluster_secret=short;", "secret on 1", "short" },
    { "2Isecrets_overriding_include=requirepass;", "include on 2", "f overrides an included file" },
    { "1Oport=7001;2Otls-port=0;", "tls-clients on 1, 2", "" },
    { "*Otls-port=0;*Ounixsocket=s;2Oslot-port=1;3Oport=7001;", "tls-clients on 2, 3", "" },
    { "*Otls-cluster=no;1Otls-replication=yes;", "tls-nodes on 2, 3", "" },
    { "1Otls-cluster=optional;", "tls-nodes on 1", "SET tls-cluster yes" },
    { "2Iminidb_upgrade=give 2 certificates;", "upgrade", "way back, give 2 certificates." },
    { "1Itls_server_cert_expires_in_seconds=864000;", "certificate on 1", "10.0 days" },
    { "1Itls_ca_cert_expires_in_seconds=-5;", "certificate on 1", "has expired" },
    { "1Itls_reload_failed=1;", "certificate on 1", "refused" },
    { "*Ilogin_required=0;1Otls-auth-clients=yes;", "password on 2, 3", "" },
    { "*Ua\"\033=on nopass;*Ub=off nopass;", "password on 1, 2, 3", "SETUSER \"a\\\"?\"" },
    { "*Ushop=on #3 ~shop:* +@all;", "users", "" },
    { "*Ushop=on #3 ~shop:* -@all +@read +@write;", "users", "" },
    { "*Ushop=on #3 ~shop:* +@all -@dangerous +@admin;", "users", "" },
    { "*Ushop=on #3 ~shop:* -@all +@write -@dangerous +info;", NULL, "" },
    { "3Ochaos=yes;", "chaos on 3", "" },
    { "1Imaxmemory_effective=0;2Itotal_system_memory=12e9;", "maxmemory on 1", "5722mb" },
    { "1Imaxmemory=0;1Imaxmemory_effective=14e9;1Imaxmemory_machine=14e9;", NULL, "" },
    { "1Imaxmemory=0;1Imaxmemory_machine=14e9;1Omaxmemory-policy=allkeys-lru;", "maxmemory on 1",
      "7629mb" },
    { "1Imaxmemory=15e9;1Imaxmemory_used=9e9;", "maxmemory on 1", "mend: The data" },
    { "1Iconnected_clients=60;2Iconnected_clients=60;", "maxclients on 1, 2", "maxclients 200" },
    { "3Icmdstat_brpop=calls=1;", NULL, "" },
    { "*Oredeliver=none a*;*Ilists_without_redeliver=2;1Ilists_without_redeliver_patterns=b c;"
      "*Ilists_without_redeliver_patterns=c d\\,;",
      "redeliver on 1, 2, 3", "`CONFIG SET CLUSTER redeliver \"none a* b c d\\\\,\"`" },
    { "2Ilists_without_redeliver=1;", "redeliver on 1, 2, 3", "may read all keys" },
    { "*Oredeliver=a*,b*;", "redeliver on 1, 2, 3", "only spaces separate" },
    { "*Omaxmemory-policy=allkeys-lfu;", NULL, "" },
    { "1Omaxmemory-policy=allkeys-lfu;2Icmdstat_blpop=;*Oredeliver=q;", "eviction on 1",
      "Then send `CONFIG SET maxmemory-policy volatile-lfu" },
    { "*Irecent_requests_spanning=4500;*Pc:*=4500;*Sindependent=b:*;", "split",
      "independent \"b:* c:*\"" },
    { "*Irecent_requests_spanning=4500;*Tbull:*=4500;", "split", "families for \"bull:*\"" },
    { "*Irecent_requests_spanning=4500;*Igroups=8;", "split", "50 % of recent requests span" },
    { "*Irecent_requests_spanning=4500;*Sgroups=1;", NULL, "" },
    { "*Irecent_requests_spanning=900;", NULL, "" },
    { "*Irecent_requests_spanning=900;*Irecent_requests=900;", NULL, "" },
    { "*Irecent_requests_spanning=4500;*G*=4500;", "split", "mend: No setting suits \"*\"" },
    { "1Aappendfsync=always;*Aappendfsync=no;", "options-differ on 1", "mend: Choose" },
    { "1Amaxmemory-policy=noeviction;*Amaxmemory-policy=allkeys-lru;", "options-differ on 1",
      "mend: Choose" },
    { "2Oappendfsync=no;2Aappendfsync=no;*Aappendfsync=always;", "durability on 2", "" },
    { "1Ochaos=no;*Ochaos=yes;1Achaos=no;*Achaos=yes;", "chaos on 2, 3", "" },
    { "1Atimeout=5;", "options-differ on 1", "SET timeout \"0\" ON ALL" },
    { "1Aheartbeat-ms=5;*Aheartbeat-ms=50;", "options-differ on 1", "restart with" },
    { "3Iminidb_version=8;", "upgrade", "3 runs 8" },
    { "2Iminidb_upgrade=run it;", "upgrade", "no way back" },
    { "2Ometrics-port=0;", "metrics on 2", "" },
};

struct scene {
    struct doctor_facts facts;
    struct doctor_verdict verdict;
    struct buffer text;
};

static void facts_add(struct doctor_facts *facts, const char *text)
{
    for (; *text != '\0'; text += strcspn(text, ";") + 1) {
        struct slice name = slice_make(text + 2, strcspn(text + 2, "="));
        const char *value = name.data + name.size + 1;
        for (struct doctor_node *node = facts->first; node != NULL; node = node->next) {
            struct doctor_sheet *sheet = &node->sheets[strchr(letters, text[1]) - letters];
            if ((text[0] == '*' || text[0] == node->id[0]) &&
                doctor_fact_find(sheet, doctor_text_copy(&facts->arena, name)) == NULL) {
                doctor_fact_add(&facts->arena, sheet, name, slice_make(value, strcspn(value, ";")));
            }
        }
    }
}

static void scene_begin(struct scene *scene, const char *change, const char *rest)
{
    *scene = (struct scene){ .facts.info_ms = 500 };
    for (const char *id = "123"; *id != '\0'; id++) {
        (void)doctor_node_add(&scene->facts, slice_make(id, 1));
    }
    facts_add(&scene->facts, change);
    facts_add(&scene->facts, rest);
    doctor_judge(&scene->facts, "", &scene->verdict);
}

static void scene_end(struct scene *scene)
{
    arena_free(&scene->facts.arena);
    arena_free(&scene->verdict.arena);
    buffer_free(&scene->text);
}

static bool says(const struct scene *scene, const char *text)
{
    return memmem(scene->text.data, scene->text.size, text, strlen(text)) != NULL;
}

TEST(each_change_gives_its_finding_and_each_check_has_one)
{
    uint64_t fired = 0;
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct scene scene;
        scene_begin(&scene, cases[i].change, sound);
        doctor_text_write(&scene.verdict, &scene.text);
        const struct doctor_entry *found = scene.verdict.findings;
        const char *title = cases[i].title != NULL ? cases[i].title : "Check by hand";
        bool is_right = slice_begins(buffer_slice(&scene.text), title) &&
                        scene.text.data[strlen(title)] == ':' && says(&scene, cases[i].says) &&
                        (found == NULL || found->next == NULL) && scene.verdict.unchecked == NULL;
        if (!is_right) {
            printf("%s\n%.*s", cases[i].change, (int)scene.text.size, scene.text.data);
        }
        CHECK(is_right);
        fired |= found != NULL ? UINT64_C(1) << (found->check - doctor_checks) : 0;
        scene_end(&scene);
    }
    CHECK(doctor_checks[__builtin_popcountll(fired)].name == NULL);
}

TEST(a_missing_fact_is_neither_a_finding_nor_a_pass)
{
    struct scene scene;
    scene_begin(&scene, "*Ushop=on ~* -@all +set;", "");
    doctor_text_write(&scene.verdict, &scene.text);
    CHECK(scene.verdict.findings == NULL && says(&scene, "not all checks could run"));
    CHECK(says(&scene, " seed, leases, ") && says(&scene, "backup: "));
    CHECK(says(&scene, "metrics on 1, 2, 3: a node does not tell what is needed"));
    doctor_json_write(&scene.verdict, &scene.text);
    CHECK(says(&scene, "a node does not tell seed"));
    scene_end(&scene);
}

TEST(a_restarted_node_may_have_forgotten_the_backup)
{
    struct scene scene;
    scene_begin(&scene, "3Ibackup_age_seconds=-1;2Iuptime_in_seconds=90000;", sound);
    doctor_text_write(&scene.verdict, &scene.text);
    CHECK(scene.verdict.findings == NULL && says(&scene, "Not checked:\n  backup: "));
    CHECK(says(&scene, "2 has run for less than 26 hours"));
    scene_end(&scene);
}

TEST(the_report_has_no_text_that_is_not_listed)
{
    struct scene scene;
    scene_begin(&scene,
                "*Itxn_contended0=key=4711,waits=1;*Ierrorstat_4711=count=1;*Ilater=a4711;"
                "*Ilists_without_redeliver_patterns=4711;"
                "*Imaster_host=4711;*Olater-password=4711;*Oredeliver=4711;*Sindependent=4711;"
                "*Mzone=4711;*U4711=on nopass;*Irecent_requests_spanning=9000;*T4711=9000;"
                "*Ierrorstat_OOM=count=2;",
                sound);
    doctor_report_write(&scene.facts, &scene.verdict, &scene.text);
    CHECK(!says(&scene, "4711"));
    CHECK(says(&scene, "\nsplit\n") && says(&scene, "OOM: count=2") && says(&scene, "groups: 1"));
    scene_end(&scene);
}

TEST_MAIN
