namespace Kapell.Consul.Tables;

/// <summary>
/// Keeps each agent's node, its check <c>serfHealth</c> and a server's service <c>consul</c> in step with its membership.
/// </summary>
internal static class MemberTable
{
    /// <summary>The version of Consul that agents report: the oldest one that Nomad schedules on.</summary>
    public const string Version = "1.8.0";
    public const string ServerService = "consul";

    public static IEnumerable<Member> Members(this State state) => state.Range(Keys.Members).Select(static row => row.As<Member>());

    public static Member[] Servers(this State state) =>
        [.. state.Instances(ServerService).Select(i => state.Get<Member>(Keys.Member(i.Node.As<Node>().Name))).OfType<Member>()
            .Where(static m => m.StorePort > 0).Distinct()];

    /// <param name="addresses">Further tagged addresses.</param>
    public static Node NodeOf(Member member, string datacenter, Dictionary<string, string>? meta, Dictionary<string, string>? addresses)
    {
        static string FamilyOf(string address) => address.Contains(':', StringComparison.Ordinal) ? "_ipv6" : "_ipv4";
        string wan = member.WanAddress ?? member.Address;
        Dictionary<string, string> tagged = new()
        {
            ["lan"] = member.Address,
            ["lan" + FamilyOf(member.Address)] = member.Address,
            ["wan"] = wan,
            ["wan" + FamilyOf(wan)] = wan,
        };
        foreach ((string tag, string address) in addresses ?? [])
        {
            tagged[tag] = address;
        }

        return new Node(member.ID, member.Name, member.Address, datacenter, tagged, meta);
    }

    public static void SetMember(this Draft draft, Member member, string datacenter)
    {
        bool isNews = draft.State.Get<Member>(Keys.Member(member.Name))?.Status != member.Status;
        draft.Write(member, datacenter);

        // An agent that was renamed has failed under its former name, and lives under the new one.
        Member[] same = isNews && member.ID.Length > 0
            ? [.. draft.State.Members()
                .Where(m => (m.ID, m.StoreMember, m.StorePort) == (member.ID, member.StoreMember, member.StorePort))] : [];
        foreach (Member former in same.Where(m => m.Status == MemberStatus.Failed && same.Any(static s => s.Status == MemberStatus.Alive)))
        {
            draft.DeleteNode(former.Name);
            draft.Delete(Keys.Member(former.Name));
        }
    }

    private static void Write(this Draft draft, Member member, string datacenter)
    {
        draft.PutRecord(Keys.Member(member.Name), member);
        if (member.Status == MemberStatus.Left)
        {
            draft.DeleteNode(member.Name);
            return;
        }

        bool isAlive = member.Status == MemberStatus.Alive;
        Node? known = draft.State.Get<Node>(Keys.Node(member.Name));
        bool hasMoved = known?.Address != member.Address || known.TaggedAddresses?.GetValueOrDefault("wan") != member.OnWan().Address;
        draft.SetNode(NodeOf(member, datacenter, known?.Meta, hasMoved ? null : known?.TaggedAddresses));
        draft.SetCheck(new Check(member.Name, Check.Alive, "Serf Health Status", isAlive ? Check.Passing : Check.Critical, "",
            isAlive ? "Agent alive and reachable" : "Agent not live or unreachable", "", "", [], "", []));
        if (member.StorePort > 0)
        {
            draft.SetService(member.Name, new Service(ServerService, ServerService, [], "", null, new() { ["version"] = Version },
                member.StorePort, Weights.Default, EnableTagOverride: false));
        }
        else
        {
            draft.DeleteService(member.Name, ServerService);
        }
    }
}
