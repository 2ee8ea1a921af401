using System.Text.Json;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;

namespace Kapell.Sim.Hosted;

/// <summary>A replicated store, of which the model keeps only the members, their roles and the number of acknowledged writes.</summary>
internal sealed class HostedStore
{
    /// <summary>The UID of each member's claim, by the replica's name.</summary>
    public Dictionary<string, string> Members { get; } = [];

    /// <summary>The members without a vote, each with the time since which it has none.</summary>
    public Dictionary<string, DateTimeOffset> Learners { get; } = [];

    public IEnumerable<string> Voters => Members.Keys.Where(name => !Learners.ContainsKey(name));

    public string? Leader { get; set; }

    /// <summary>True from the founding by one of three replicas until another one votes.</summary>
    public bool AwaitsOthers { get; set; }

    public int Writes { get; set; }
}

/// <summary>The processes in the pods, which found, join and leave stores as their arguments and their environment tell them.</summary>
internal sealed class ModelReplicas(ModelApi api)
{
    private readonly Dictionary<string, HostedStore> _disks = []; // by the claim's UID

    /// <summary>The use that every replica reports.</summary>
    public TenantUse Use { get; set; }

    public HostedStore? StoreOf(string replica) => api.Find(ObjectKind.Claim, replica) is { } c ? _disks.GetValueOrDefault(c.Uid) : null;

    public bool IsMember(string replica) =>
        StoreOf(replica) is { } store && store.Members.GetValueOrDefault(replica) == api.Find(ObjectKind.Claim, replica)!.Uid;

    public bool Follows(string replica) => IsMember(replica) && Running(replica) is { } pod
        && (!IsAlone(pod) || StoreOf(replica)!.Members.Count == 1);

    public bool HasQuorum(HostedStore store, string? without = null) =>
        2 * store.Voters.Count(name => name != without && StoreOf(name) == store && Follows(name)) > store.Voters.Count();

    public bool Works(string replica) => Votes(replica) && !StoreOf(replica)!.AwaitsOthers;

    /// <summary>The last working replica is the active one, so that a removal of members takes it away.</summary>
    public string? ActiveOf(HostedCluster cluster) => cluster.ReplicaNames.LastOrDefault(r => Works(r) && cluster.Owns(Running(r)!));

    public void Wipe(KubeObject claim) => _disks.Remove(claim.Uid);

    public void Run(Func<bool> happens)
    {
        foreach (KubeObject pod in api.All(ObjectKind.Pod).Where(p => Running(p.Name) is not null && StoreOf(p.Name) is null && happens()))
        {
            if (api.Find(ObjectKind.Claim, pod.Name) is { } claim && Open(pod) is { } store)
            {
                store.Members[pod.Name] = claim.Uid;
                _disks[claim.Uid] = store;
                if (store.Members.Count > 1)
                {
                    store.Learners[pod.Name] = api.Now;
                }
            }
        }

        foreach (HostedStore store in _disks.Values.Distinct().Where(s => s.Members.Count > 1 && HasQuorum(s) && happens()))
        {
            // On a busy machine, a living leader can lose its lead too.
            if (store.Leader is null || !Votes(store.Leader) || !happens())
            {
                store.Leader = store.Voters.Last(Votes);
            }

            KeepVoters(store);
            store.AwaitsOthers &= store.Voters.Count() == 1;
        }
    }

    public Outcome Ask(HostedCluster cluster, string replica)
    {
        bool wasRemoved = StoreOf(replica) is not null && !IsMember(replica);
        if (Running(replica) is not { } pod || wasRemoved || (IsAlone(pod) && !Works(replica)))
        {
            return new Outcome("no answer");
        }

        TenantState state = new(Works(replica) ? "" : "no quorum", "", "", "", []) { IsStandby = ActiveOf(cluster) != replica, Use = Use };
        return new Outcome { Answer = JsonElement.Parse(JsonBytes.Of(state.ToJson())) };
    }

    public Outcome Call(string replica) => Works(replica) ? new Outcome() : new Outcome("no quorum") { IsPassing = true };

    /// <summary>Performs the real <see cref="StoreShrink"/>, which may be interrupted before any step.</summary>
    public Outcome Shrink(string first, Func<bool> happens)
    {
        while (Follows(first) && StoreOf(first) is { } store && HasQuorum(store) && happens())
        {
            string[] names = [first, .. store.Members.Keys.Except([first])];
            ListedMember[] members =
                [.. names.Select((n, id) => new ListedMember((ulong)id, store.Learners.ContainsKey(n), store.Leader == n, Follows(n)))];
            switch (StoreShrink.Next(0, members))
            {
                case null:
                    return new Outcome();
                case (MemberChange.Promote, ulong id):
                    store.Learners.Remove(names[id]);
                    break;
                case (MemberChange.MakeLeader, ulong id) when Works(names[id]):
                    store.Leader = names[id];
                    break;
                case (MemberChange.Remove, ulong id):
                    store.Members.Remove(names[id]);
                    store.Learners.Remove(names[id]);
                    break;
                default:
                    return new Outcome("a learner cannot lead");
            }
        }

        return new Outcome("no quorum") { IsPassing = true };
    }

    private static bool IsAlone(KubeObject pod) => ControlPlanePod.SettingsOf(pod).Long("replicas") == 1;

    private bool Votes(string replica) => Follows(replica) && StoreOf(replica) is { } store && store.Voters.Contains(replica)
        && HasQuorum(store);

    /// <summary>Models <c>VoterKeeper</c>: three members have three voters, and two have one, which is the leader.</summary>
    private void KeepVoters(HostedStore store)
    {
        if (store.Members.Count == 2)
        {
            store.Learners.TryAdd(store.Members.Keys.Single(name => name != store.Leader), api.Now);
        }
        else if (store.Learners.All(learner => Follows(learner.Key) && learner.Value < api.Now))
        {
            store.Learners.Clear();
        }
    }

    private KubeObject? Running(string name) => api.Find(ObjectKind.Pod, name) is { } pod
        && PodFacts.AddressOf(pod) is not null ? pod : null;

    /// <summary>The store that a pod with an empty claim founds, copies or joins; null if it waits or refuses.</summary>
    private HostedStore? Open(KubeObject pod)
    {
        JsonElement settings = ControlPlanePod.SettingsOf(pod);
        string volume = settings.Text("volume");
        if (TenantKeys.Find(api.Find(ObjectKind.Secret, volume)) is not { } keys)
        {
            return null;
        }

        HostedStore Found(int writes) => new() { Writes = writes, AwaitsOthers = !IsAlone(pod) };
        if (pod.Spec.Has("initContainers") && !keys.HasData)
        {
            return StoreOf(settings.Get("from").Text("volume")) is { } source ? Found(source.Writes) : null;
        }

        bool hasData = keys.HasData || ControlPlanePod.ContainerOf(pod).Items("command").Last().ToString() == "--has-data=true";
        if (!hasData && pod.Name == volume)
        {
            return Found(writes: 0);
        }

        string[] peers = IsAlone(pod) ? [] : [volume, volume + "-1", volume + "-2"];
        bool Admits(string peer) => (keys.HasData ? Works(peer) : Votes(peer)) && !IsAlone(Running(peer)!);
        return Array.Find(peers, Admits) is { } admitting ? StoreOf(admitting) : null;
    }
}
