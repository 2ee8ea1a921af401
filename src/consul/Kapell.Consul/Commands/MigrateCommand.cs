using System.Collections.Concurrent;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Access;
using Kapell.Consul.Remote;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;

namespace Kapell.Consul.Commands;

/// <summary><c>migrate</c>: copies a running Consul's data through its API, and then compares both sides. It deletes nothing.</summary>
internal static class MigrateCommand
{
    private const int WritesAtOnce = 16, ExtrasShown = 20, Differs = 2;

    // A new token must live for a minute, and the copy takes time.
    private static readonly TimeSpan TokenLifeMin = TimeSpan.FromMinutes(2);

    public static Command Definition { get; } =
        new("migrate", "Copies the data of a running Consul, and compares the result.", "Error migrating", RunAsync,
            new("from", "The address of Consul's agent. It is only read."),
            new("from-token", "Consul's management token (CONSUL_FROM_TOKEN)."),
            new("from-token-file", "A file with that token."),
            new("from-ca-file", "The CA of that agent's certificate (default: -ca-file)."),
            Option.Switch("compare", "Only compare."),
            Option.Switch("overwrite", "Replace objects that exist with other content."));

    private static async Task RunAsync(Invocation run)
    {
        AgentAddress own = AgentOptions.Read(run);
        AgentAddress from = own with
        {
            Address = AgentOptions.UrlOf(run.Required("from"), isTls: run.Has("from-ca-file")),
            Token = AgentOptions.TokenOf(run["from-token"], run["from-token-file"]) ?? run.Terminal.Variable("CONSUL_FROM_TOKEN") ?? "",
            CaFiles = run.Has("from-ca-file") ? [run["from-ca-file"]] : own.CaFiles,
        };
        using AgentClient source = new(from, run.Terminal.Time) { NamesAddress = true };
        run.Agent.NamesAddress = true;
        bool hasAcls = await HasAclsAsync(source, "-from-token"), targetHasAcls = await HasAclsAsync(run.Agent, "-token");
        ConsulException.ThrowIf(hasAcls && !targetHasAcls, "the source has ACLs and the target has none; enable them there first");
        await CheckTargetAsync(run.Agent, source);

        List<string[]> rows = [["Kind", "Source", "Copied", "Equal", "Different", "Only here"]];
        List<string> leftOut = [.. await LeftBehind.SessionsAsync(source)];
        foreach (MigratedKind listed in MigratedKind.All.Where(kind => hasAcls || !kind.IsAcl))
        {
            MigratedKind kind = listed with { Horizon = run.Terminal.Time.GetUtcNow() + TokenLifeMin };
            int copied = run.IsOn("compare") ? 0 : await CopyAsync(run, kind, source);
            rows.Add(await CompareAsync(run, kind, source, copied, leftOut));
        }

        string[] registrations = await LeftBehind.RegistrationsAsync(source, run.Agent);
        run.PrintTable(rows);
        leftOut.AddRange(registrations);
        leftOut.ForEach(what => run.Print("Not copied: " + what));
        if (registrations.Length > 0)
        {
            run.Print("Each agent brings its own services and checks: before its first start, copy the folders services and checks "
                + "from Consul's data folder into its own.");
        }

        run.Print((run.ExitCode, leftOut.Count) switch
        {
            (0, 0) => "The target has everything that the source has.",
            (0, int count) => $"The copy is equal, but the target lacks what is named above ({count}).",
            _ => "The target differs from the source.",
        });
    }

    // A lesser token would get filtered lists, and the comparison would pass on a part of the data.
    private static async Task<bool> HasAclsAsync(AgentClient agent, string flag)
    {
        string refusal = $"{flag} must be a token with the policy global-management";
        try
        {
            JsonNode? token = await agent.GetAsync("acl/token/self");
            bool manages = (token?["Policies"]).Elements().Any(static policy => policy.TextAt("ID") == AclTable.ManagementPolicy);
            ConsulException.ThrowIf(!manages, refusal);
            return true;
        }
        catch (ConsulException e) when (e.Status is 401 or 403)
        {
            ConsulException.ThrowIf(e.Status == 403, refusal);
            return false;
        }
    }

    // The default address may still be Consul's, which must not be written to, nor be compared with itself.
    private static async Task CheckTargetAsync(AgentClient target, AgentClient source)
    {
        JsonNode? here = await target.GetAsync("agent/self"), there = await source.GetAsync("agent/self");
        bool isKapell = (here?["Config"]).TextAt("Revision") == "kapell";
        ConsulException.ThrowIf(!isKapell || JsonNode.DeepEquals(here?["Config"], there?["Config"]),
            "-http-addr must name an agent of Kapell, other than the one of -from");
    }

    private static async Task<int> CopyAsync(Invocation run, MigratedKind kind, AgentClient source)
    {
        Dictionary<string, MigratedItem> wanted = await kind.ReadAsync(source), present = await kind.ReadAsync(run.Agent);
        bool NeedsWrite(string identity) => !present.TryGetValue(identity, out MigratedItem? old)
            || (!kind.AreEqual(wanted[identity], old) && (run.IsOn("overwrite") || kind.IsPlaceholder(old)));

        string[] writes = [.. wanted.Keys.Where(NeedsWrite)];
        ConcurrentQueue<string> faults = [], remarks = [];
        await Parallel.ForEachAsync(writes, new ParallelOptions { MaxDegreeOfParallelism = WritesAtOnce }, async (identity, _) =>
        {
            try
            {
                await kind.WriteAsync(run.Agent, wanted[identity], present.GetValueOrDefault(identity));
                if (kind.Route == "acl/policy"
                    && Rights.Validate(wanted[identity].Body.TextAt("Rules"), isLenient: true) is [_, ..] unknown)
                {
                    remarks.Enqueue($"{GoQuote.Of(identity)} has unknown rules, which have no effect: {string.Join(", ", unknown)}");
                }
            }
            catch (ConsulException e) when (e.Status != 503)
            {
                faults.Enqueue($"{GoQuote.Of(wanted[identity].Label)} was refused: {e.Message}");
            }
        });
        Report(run, kind, faults.Concat(remarks));
        return writes.Length - faults.Count;
    }

    // Both sides are read again, so that a write to the source during the copy shows.
    private static async Task<string[]> CompareAsync(
        Invocation run, MigratedKind kind, AgentClient source, int copied, List<string> leftOut)
    {
        Dictionary<string, MigratedItem> wanted = await kind.ReadAsync(source, leftOut), present = await kind.ReadAsync(run.Agent);
        List<string> differences = [];
        foreach ((string identity, MigratedItem item) in wanted)
        {
            if (!present.Remove(identity, out MigratedItem? copy))
            {
                differences.Add($"{GoQuote.Of(item.Label)} is missing");
            }
            else if (!kind.AreEqual(item, copy))
            {
                differences.Add($"{GoQuote.Of(item.Label)} has other content; -overwrite replaces it");
            }
        }

        if (differences.Count > 0)
        {
            run.ExitCode = Differs;
        }

        Report(run, kind, differences);
        Report(run, kind,
            present.Values.Take(ExtrasShown).Select(static item => $"{GoQuote.Of(item.Label)} is only in the target, and stays"));
        int[] counts = [wanted.Count, copied, wanted.Count - differences.Count, differences.Count, present.Count];
        return [kind.Title, .. counts.Select(static count => $"{count}")];
    }

    private static void Report(Invocation run, MigratedKind kind, IEnumerable<string> findings)
    {
        foreach (string finding in findings)
        {
            run.Warn($"{kind.Title}: {finding}");
        }
    }
}
