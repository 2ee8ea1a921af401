using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using Kapell.Base;
using Kapell.Consul.Http;
using Kapell.Consul.Settings;
using Kapell.Consul.Tables;
using Kapell.Transport.Names;

namespace Kapell.Consul.Discovery;

/// <summary>Answers DNS queries for services and nodes from the catalog. While no server answers, it repeats what it last read.</summary>
/// <param name="read">Reads a route of the API with the agent's default token, without waiting for an election.</param>
internal sealed class ConsulZone(AgentSettings settings, Func<string, CancellationToken, ValueTask<Reply>> read, IForwarder recursors,
    Prng random, TimeProvider time)
    : IResolver
{
    private const int NamesMax = 20_000, AliasesMax = 3;
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(1);
    private readonly ConcurrentDictionary<string, (byte[] Body, Instance[] Instances)> _known = [];
    private readonly string _suffix = "." + settings.Domain;

    public Task<DnsAnswer> ResolveAsync(string name, DnsType type, CancellationToken cancellation) =>
        ResolveAsync(name, type, AliasesMax, cancellation);

    private static bool Fits(IPAddress address, DnsType type) =>
        type is DnsType.Any or DnsType.Srv || type == (address.AddressFamily == AddressFamily.InterNetwork ? DnsType.A : DnsType.Aaaa);

    private static DnsRecord AddressRecord(string name, IPAddress address, int seconds) =>
        new(name, address.AddressFamily == AddressFamily.InterNetwork ? DnsType.A : DnsType.Aaaa, seconds, new AddressData(address));

    private static Instance[] Parse(byte[] body, bool needsPassing)
    {
        JsonElement answer = JsonElement.Parse(body);
        if (answer.ValueKind != JsonValueKind.Array)
        {
            Node? node = answer.ValueKind == JsonValueKind.Null ? null : answer.GetProperty("Node").Deserialize(RecordJson.Default.Node);
            return node is null ? []
                : [new Instance(node, node.Address, IPAddress.TryParse(node.Address, out IPAddress? own) ? own : null, 0, 0)];
        }

        return [..
            from entry in answer.EnumerateArray()
            let statuses = entry.GetProperty("Checks").EnumerateArray().Select(static c => c.GetProperty("Status").GetString()).ToArray()
            let warns = statuses.Contains(Check.Warning)
            where statuses.All(static s => s is Check.Passing or Check.Warning) && !(warns && needsPassing)
            let node = entry.GetProperty("Node").Deserialize(RecordJson.Default.Node)
            let service = entry.GetProperty("Service").Deserialize(RecordJson.Default.Service)
            let host = service.Address.Length > 0 ? service.Address : node.Address
            select new Instance(node, host, IPAddress.TryParse(host, out IPAddress? address) ? address : null, (ushort)service.Port,
                (ushort)(warns ? service.Weights.Warning : service.Weights.Passing))];
    }

    private async Task<DnsAnswer> ResolveAsync(string name, DnsType type, int aliasesLeft, CancellationToken cancellation)
    {
        if (name == settings.Domain)
        {
            return type == DnsType.Soa ? new DnsAnswer(DnsCode.NoError, Authority()) { Authoritative = true } : Empty(DnsCode.NoError);
        }

        if (!name.EndsWith(_suffix, StringComparison.Ordinal))
        {
            return await recursors.AskAsync(name, type, cancellation);
        }

        // [TAG.]NAME.service[.DC[.dc]], _NAME._TAG[.service][.DC], NAME.node[.DC] and HEX.addr[.DC].
        string[] labels = name[..^_suffix.Length].Split('.');
        labels = labels is [_, _, _, .., "dc"] && labels[^2] is not ("service" or "node" or "addr") ? labels[..^1] : labels;
        labels = labels is [['_', ..], ['_', ..], ..] && !labels.Contains("service") ? [.. labels[..2], "service", .. labels[2..]] : labels;
        int at = Array.FindLastIndex(labels, static label => label is "service" or "node" or "addr");
        if (at < 1 || at < labels.Length - 2)
        {
            return Empty(DnsCode.NoSuchName);
        }

        string datacenter = at == labels.Length - 1 ? settings.Datacenter : labels[^1];
        if (labels[at] == "addr")
        {
            return at == 1 && labels[0].Length is 8 or 32 && labels[0].All(char.IsAsciiHexDigit)
                && new IPAddress(Convert.FromHexString(labels[0])) is var address
                ? Answer(Fits(address, type) ? [AddressRecord(name, address, (int)settings.NodeTtl.TotalSeconds)] : [], [])
                : Empty(DnsCode.NoSuchName);
        }

        (string service, string tag) = at == 2 && labels is [['_', .. var first], ['_', .. var second], ..]
            ? (first, second == "tcp" ? "" : second)
            : (labels[at - 1], string.Join('.', labels[..(at - 1)]));
        string target = labels[at] == "node" ? "catalog/node/" + Uri.EscapeDataString(string.Join('.', labels[..at])) + "?stale"
            : $"health/service/{Uri.EscapeDataString(service)}?stale{(tag.Length > 0 ? "&tag=" + Uri.EscapeDataString(tag) : "")}";
        Instance[]? instances = await FindAsync(
            datacenter == settings.Datacenter ? target : $"{target}&dc={Uri.EscapeDataString(datacenter)}", cancellation);
        return instances is null ? DnsAnswer.Failed(DnsCode.ServerFailure) : instances.Length == 0 ? Empty(DnsCode.NoSuchName)
            : labels[at] == "node" && type == DnsType.Txt ? Answer([.. (instances[0].Node.Meta ?? []).Select(pair =>
                new DnsRecord(name, DnsType.Txt, (int)settings.NodeTtl.TotalSeconds, new TextData($"{pair.Key}={pair.Value}")))], [])
            : labels[at] == "service" && type == DnsType.Srv ? Services(name, Shuffled(instances), datacenter, TtlOf(service))
            : await AddressesAsync(name, type, Shuffled(instances),
                labels[at] == "node" ? (int)settings.NodeTtl.TotalSeconds : TtlOf(service), aliasesLeft, cancellation);
    }

    private async Task<Reply> BrieflyAsync(Task<Reply> slow, CancellationToken cancellation)
    {
        await ((Task)slow).WaitAsync(Patience, time, cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return slow.IsCompleted ? await slow : Reply.OfText(500, "");
    }

    /// <returns>Null if the servers do not answer, and never have for this target.</returns>
    private async ValueTask<Instance[]?> FindAsync(string target, CancellationToken cancellation)
    {
        bool isKnown = _known.TryGetValue(target, out (byte[] Body, Instance[] Instances) known);
        ValueTask<Reply> reading = read(target, cancellation);
        Reply reply = isKnown && !reading.IsCompleted ? await BrieflyAsync(reading.AsTask(), cancellation) : await reading;
        if (reply.Status != 200)
        {
            return reply.Status != 500 || reply.Text == "No path to datacenter" ? [] : known.Instances;
        }

        if (!isKnown || !(ReferenceEquals(known.Body, reply.Body) || known.Body.AsSpan().SequenceEqual(reply.Body)))
        {
            known = (reply.Body, Parse(reply.Body, settings.DnsNeedsPassing));
            _known.TryRemove(target, out _);
            if (known.Instances.Length > 0 && _known.Count < NamesMax)
            {
                _known[target] = known;
            }
        }

        return known.Instances;
    }

    private DnsAnswer Services(string name, Instance[] instances, string datacenter, int seconds)
    {
        string TargetOf(Instance i) => i.Address is null ? i.Host.TrimEnd('.').ToLowerInvariant()
            : i.Host == i.Node.Address ? $"{i.Node.Name.ToLowerInvariant()}.node.{datacenter}{_suffix}"
            : $"{Convert.ToHexStringLower(i.Address.GetAddressBytes())}.addr.{datacenter}{_suffix}";
        return Answer([.. instances.Select(
            i => new DnsRecord(name, DnsType.Srv, seconds, new ServiceData(1, i.Weight, i.Port, TargetOf(i)))).Distinct()],
            [.. instances.Where(static i => i.Address is not null).Select(i => AddressRecord(TargetOf(i), i.Address!, seconds))
                .Distinct()]);
    }

    /// <summary>Returns the instances' addresses. If all have host names, the answer is an alias for one of them.</summary>
    private async ValueTask<DnsAnswer> AddressesAsync(string name, DnsType type, Instance[] instances, int seconds, int aliasesLeft,
        CancellationToken cancellation)
    {
        if (Array.Exists(instances, static i => i.Address is not null))
        {
            return Answer([.. instances.Select(static i => i.Address).Where(a => a is not null && Fits(a, type)).Distinct()
                .Select(a => AddressRecord(name, a!, seconds))], []);
        }

        string host = instances[0].Host.TrimEnd('.').ToLowerInvariant();
        return Uri.CheckHostName(host) != UriHostNameType.Dns ? Empty(DnsCode.NoError)
            : Answer([new DnsRecord(name, DnsType.Cname, seconds, new NameData(host)),
            .. aliasesLeft > 0 && type is DnsType.A or DnsType.Aaaa
                ? (await ResolveAsync(host, type, aliasesLeft - 1, cancellation)).Answers : []], []);
    }

    private Instance[] Shuffled(Instance[] instances)
    {
        Instance[] shuffled = [.. instances];
        lock (random)
        {
            for (int i = shuffled.Length - 1; i > 0; i--)
            {
                int other = random.NextInt(0, i + 1);
                (shuffled[i], shuffled[other]) = (shuffled[other], shuffled[i]);
            }
        }

        return shuffled;
    }

    private int TtlOf(string service) =>
        settings.ServiceTtls.Count == 0 ? 0 : (int)(settings.ServiceTtls.TryGetValue(service, out TimeSpan own) ? own
        : settings.ServiceTtls.Where(p => p.Key.EndsWith('*') && service.StartsWith(p.Key[..^1], StringComparison.Ordinal))
            .OrderByDescending(static p => p.Key.Length).FirstOrDefault().Value).TotalSeconds;

    private DnsAnswer Answer(DnsRecord[] records, DnsRecord[] additional) =>
        records.Length == 0 ? Empty(DnsCode.NoError)
            : new DnsAnswer(DnsCode.NoError, records) { Additional = additional, Authoritative = true };

    private DnsAnswer Empty(DnsCode code) => new(code, []) { Authority = Authority(), Authoritative = true };

    private DnsRecord[] Authority() =>
        [new(settings.Domain, DnsType.Soa, 0,
            new ZoneData("ns" + _suffix, "hostmaster" + _suffix, (uint)time.GetUtcNow().ToUnixTimeSeconds(), 0))];

    /// <param name="Address">Null if the host is a name.</param>
    private sealed record Instance(Node Node, string Host, IPAddress? Address, ushort Port, ushort Weight);
}
