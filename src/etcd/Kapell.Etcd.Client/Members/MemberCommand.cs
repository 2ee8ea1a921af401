using System.Globalization;
using Grpc.Core;
using Kapell.Base;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Client.Members;

/// <summary>The command <c>kapell member</c>. Exit codes: 0 success, 1 refused or timed out, 2 invalid flags.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class MemberCommand
{
    private const int Failed = 1;
    private const string Usage = """
        Members of a running store.

        Usage:
          kapell member replace MEMBER --peer-urls URL [flags]
          kapell member take-over --peer-urls URL,URL,URL [flags]

        MEMBER is the number (as `etcdctl member list` shows it) or the name of a voting member that is dead. A new member is added as a
        learner, promoted when it has caught up, and then the dead one is removed: there are never fewer voters than before. Start the
        new member's process when asked to, or before. When interrupted, the same command takes it up again.

        take-over replaces all members of a running etcd with new ones that run as kapell etcd --follow-etcd.
        """;

    /// <summary>Runs <c>kapell member</c> with the arguments behind that word, and returns the exit code.</summary>
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output, CancellationToken stopping)
    {
        if (args.Count == 0 || args[0] is "help" or "--help" or "-h")
        {
            output.WriteLine(Usage);
            return 0;
        }

        return args[0] switch
        {
            "replace" => await ReplaceAsync([.. args.Skip(1)], time, output, stopping).ConfigureAwait(false),
            "take-over" => await TakeOverAsync([.. args.Skip(1)], time, output, stopping).ConfigureAwait(false),
            _ => throw new FlagException($"unknown command \"{args[0]}\""),
        };
    }

    private static async Task<int> TakeOverAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output,
        CancellationToken stopping)
    {
        FlagSet flags = new("kapell member take-over", "Replaces all members of a running etcd with new ones that run as kapell etcd "
            + "--follow-etcd, while it serves. When interrupted, the same command takes it up again.");
        FlagValue<IReadOnlyList<string>> endpoints = flags.List("endpoints", [], "Client addresses of old and new members.");
        FlagValue<IReadOnlyList<string>> peers = flags.List("peer-urls", [], "One peer address for each new member.");
        FlagValue<bool> onlyJoin = flags.Bool("only-join", false, "Stop before the first old member is removed, so that clients can move.");
        FlagValue<bool> skipHash = flags.Bool("skip-hash-check", false, "Do not compare the new members' data with the leader's.");
        FlagValue<TimeSpan> timeout = flags.Duration("timeout", TimeSpan.FromMinutes(30), "How long all steps together may take.");
        AccessFlags access = new(flags);
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.WriteLine(flags.Help());
            return 0;
        }

        // The new members must be a majority beside the last old one, whose vote they do not get.
        if (flags.Arguments.Count > 0 || endpoints.Value.Count == 0 || peers.Value.Distinct().Count() < 2)
        {
            throw new FlagException("give --endpoints, and --peer-urls of at least two new members");
        }

        CheckUrls(peers.Value);
        using ClusterTakeover takeover = new(endpoints.Value, peers.Value, url => access.ConnectAsync([url], time, stopping), time, output)
        {
            MustCompare = !skipHash.Value,
            OnlyJoins = onlyJoin.Value,
        };
        try
        {
            await takeover.RunAsync(timeout.Value, stopping).ConfigureAwait(false);
            return 0;
        }
        catch (Exception e) when (e is RpcException or TimeoutException or InvalidDataException)
        {
            string reason = e is RpcException refusal
                ? $"{refusal.Status.Detail}\n  next: name old and new members in --endpoints, and give root's credentials" : e.Message;
            output.WriteLine($"failed: {reason}");
            return Failed;
        }
    }

    private static async Task<int> ReplaceAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output,
        CancellationToken stopping)
    {
        FlagSet flags = new("kapell member replace MEMBER", Usage[..Usage.IndexOf('\n')]);
        FlagValue<IReadOnlyList<string>> endpoints = flags.List("endpoints", ["http://127.0.0.1:2379"], "Client addresses of the cluster.");
        FlagValue<IReadOnlyList<string>> peers = flags.List("peer-urls", [], "Where the new member listens for its peers.");
        FlagValue<int> min = flags.Int("min-voters", 0,
            "Refuse unless there are at least this many voting members, before and after. 0 means as many as there are.");
        FlagValue<TimeSpan> timeout = flags.Duration("timeout", TimeSpan.FromMinutes(10),
            "How long to wait for the new member to start and catch up.");
        AccessFlags access = new(flags);
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.WriteLine(flags.Help());
            return 0;
        }

        Check(flags, peers.Value, min.Value);
        CheckUrls(peers.Value);
        try
        {
            using ClusterAccess cluster = await access.ConnectAsync(endpoints.Value, time, stopping).ConfigureAwait(false);
            ulong dead = Find(await cluster.MembersAsync(stopping).ConfigureAwait(false), flags.Arguments[0]);
            MemberReplacement replacement = new(cluster, new ReplacementRequest(dead, peers.Value, min.Value), time, output);
            return await replacement.RunAsync(timeout.Value, stopping).ConfigureAwait(false) ? 0 : Failed;
        }
        catch (Exception e) when (e is RpcException or TimeoutException or InvalidDataException)
        {
            string reason = e is RpcException { Status.Detail: var detail } ? detail : e.Message;
            output.WriteLine(
                $"failed: {reason}\n  next: does a member of the store run at {string.Join(" or ", endpoints.Value)}? --endpoints names "
                    + $"others");
            return Failed;
        }
    }

    private static void Check(FlagSet flags, IReadOnlyList<string> peers, int min)
    {
        string? wrong = flags.Arguments.Count != 1 ? "give the one member that is to be replaced"
            : peers.Count == 0 ? "--peer-urls is needed: where the new member listens for its peers"
            : min < 0 ? "--min-voters must not be negative"
            : null;
        if (wrong is not null)
        {
            throw new FlagException(wrong);
        }
    }

    private static void CheckUrls(IReadOnlyList<string> peers)
    {
        static bool IsValid(string url) => Uri.TryCreate(url, UriKind.Absolute, out Uri? uri) && uri.Scheme is "http" or "https";
        if (peers.FirstOrDefault(static url => !IsValid(url)) is { } bad)
        {
            throw new FlagException($"--peer-urls: {bad} is not http(s)://host:port");
        }
    }

    // An already removed member can be given by its id, to resume a replacement that was interrupted at its last step.
    private static ulong Find(IReadOnlyList<Member> members, string text)
    {
        Member[] named = [.. members.Where(m => m.Name == text)];
        return named.Length == 1 ? named[0].ID
            : named.Length > 1 ? throw new InvalidDataException($"{named.Length} members are called {text}: give the number")
            : ulong.TryParse(text, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out ulong id) ? id
            : throw new InvalidDataException($"no member is called {text}");
    }
}
