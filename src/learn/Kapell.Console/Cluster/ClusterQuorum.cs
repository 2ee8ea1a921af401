using System.Text.Json;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.WebConsole.Live;
using Kapell.WebConsole.Quorum;

namespace Kapell.WebConsole.Cluster;

/// <summary>The quorum of the store behind an API server. Read-only: faults can be injected only in a lab.</summary>
internal sealed class ClusterQuorum(KubeClient client, TimeProvider time) : IQuorum
{
    public async Task<QuorumFacts> FactsAsync(CancellationToken cancellation) => FactsOf(
        [.. (await Freshness.AskAsync(token => client.GetPathAsync("/kapell/store", token), time, cancellation)).Root.Items("members")],
        client.Config.Server.Authority);

    public Task<string> DoAsync(string verb, IReadOnlyList<string> members, CancellationToken cancellation) =>
        throw new RefusedException("faults can be injected only in a lab", "kapell lab up --members 5, then kapell console --lab lab");

    /// <summary>Summarizes the members' statuses. A leader is reported only if a majority of voters follow it.</summary>
    internal static QuorumFacts FactsOf(IReadOnlyList<JsonElement> members, string name)
    {
        JsonElement[] voters = [.. members.Where(static m => !m.Bool("learner"))];
        int majority = (voters.Length / 2) + 1;
        IGrouping<string, JsonElement>? led = voters.Where(static m => m.Text("leader").Length > 0).GroupBy(static m => m.Text("leader"))
            .MaxBy(static g => g.Count());
        int followers = led?.Count() ?? 0;
        return new QuorumFacts
        {
            Name = name, Voters = voters.Length, Majority = majority, Leader = followers >= majority ? led!.Key : "",
            MayFail = Math.Max(0, followers - majority),
            Term = members.Select(static m => (ulong)m.Long("term")).DefaultIfEmpty().Max(),
            Members = [.. voters.Select(static m => new Member
            {
                Name = m.Text("name"), State = "running", Answers = m.Bool("answers"), Leader = m.Text("leader"),
                Term = (ulong)m.Long("term"),
                Log = (ulong)m.Long("log"), Revision = m.Long("revision"),
            })],
        };
    }
}
