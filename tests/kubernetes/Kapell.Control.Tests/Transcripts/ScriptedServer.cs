using System.Collections;
using System.Globalization;
using System.Reflection;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Server;
using Kapell.Base;
using Kapell.Control.Tests.Bench;
using Kapell.Etcd.Client;
using Kapell.Kube.Tests.Server;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;

namespace Kapell.Control.Tests.Transcripts;

/// <summary>The API server of a transcript, started from flags, with its store, clock, files and back ends.</summary>
internal sealed class ScriptedServer : IDisposable
{
    private const string Tokens = """
        admin,admin,1,"system:masters"
        alice,alice,2,"staff"
        bob,bob,3
        n1,system:node:n1,4,"system:nodes"
        nameless,system:node:,5,"system:nodes"
        """;

    private readonly LogLines _log = new();
    private readonly FakeTimeProvider _time = new(new DateTimeOffset(2026, 1, 2, 3, 3, 59, TimeSpan.Zero));
    private CancellationTokenSource _stopping = new();
    private ServerInstance? _server;
    private Task _running = Task.CompletedTask;

    public ScriptedServer(PoolTurns turns)
    {
        Loop = new OneThread { Turns = turns };
        File.WriteAllText(Path.Combine(Folder, "tokens"), Tokens);
        Backends = new ScriptedBackends(Loop);
    }

    public string Folder { get; } = Directory.CreateTempSubdirectory("kapell-transcript").FullName;

    public OneThread Loop { get; }

    public MemoryEtcd Store { get; } = new();

    public ScriptedBackends Backends { get; }

    /// <summary>Returns the options that these flags change from their defaults, or the error if the flags are refused.</summary>
    public static IEnumerable<string> OptionsOf(string[] flags)
    {
        try
        {
            ServerOptions usual = flags.Length == 0 ? new ServerOptions { EtcdServers = [] } : Read(["--etcd-servers=e"]);
            ServerOptions now = Read(["--etcd-servers=e", .. flags]);
            const BindingFlags All = BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.Instance;
            return [string.Join(' ', typeof(ServerOptions).GetProperties(All)
                .Where(p => p.PropertyType != typeof(Type) && Shown(p.GetValue(now)) != Shown(p.GetValue(usual)))
                .Select(p => $"{p.Name}={Shown(p.GetValue(now))}"))];
        }
        catch (Exception e) when (e is FlagException or FormatException)
        {
            return ["refused: " + e.Message];
        }
    }

    /// <summary>Replaces the server by one with these flags; the old one stays if they are refused. A start takes one second.</summary>
    public IEnumerable<string> Start(string[] flags)
    {
        ServerInstance next;
        try
        {
            ServerOptions options = Read(["--etcd-servers=http://store.invalid", "--etcd-compaction-interval=0",
                "--advertise-address=192.0.2.1", $"--token-auth-file={Folder}/tokens", .. flags]);
            next = ApiServerBuilder.Build(options, Store, _time, 1, new LoggerFactory([_log]), Backends);
        }
        catch (Exception e) when (e is FlagException or FormatException or System.Security.Cryptography.CryptographicException)
        {
            return ["refused: " + Words.Escape(e.Message)];
        }

        Stop();
        _server = next;
        Loop.Inside(() => _running = next.RunAsync(_stopping.Token));
        Pass(TimeSpan.FromSeconds(1), TimeSpan.FromMilliseconds(50));
        return [];
    }

    public void Stop()
    {
        Loop.Inside(_stopping.Cancel);
        Loop.Settle();
        Assert.True(_running.IsCompletedSuccessfully, $"the server has not stopped: {_running.Status} {_running.Exception}");
        _stopping.Dispose();
        _stopping = new CancellationTokenSource();
    }

    public void BeginShutdown() => _server!.BeginShutdown();

    public Task HandleAsync(HttpContext context) => _server!.HandleAsync(context, _stopping.Token);

    public void Pass(TimeSpan time, TimeSpan? step)
    {
        Loop.Settle();
        for (TimeSpan left = time; left > TimeSpan.Zero; left -= step ?? time)
        {
            Loop.Inside(() => _time.Advance(step ?? time));
            Loop.Settle();
        }
    }

    /// <summary>Runs a request of the test itself, with the store's injected faults switched off.</summary>
    public T Quietly<T>(Func<T> ask)
    {
        Action<string>? faults = Store.Before;
        Store.Before = null;
        T result = ask();
        Store.Before = faults;
        return result;
    }

    /// <summary>Writes a key directly to the store, bypassing the API server. Null deletes the key.</summary>
    public void Put(string key, byte[]? value)
    {
        byte[] name = Encoding.UTF8.GetBytes(key);
        EtcdTxn write = new([], [value is null ? new EtcdDelete(name) : new EtcdPut(name, value, 0)], []);
        Loop.Inside(() => _ = Store.TxnAsync(write, CancellationToken.None));
    }

    /// <summary>Fails the next store calls whose <c>read:KEY</c> or <c>write:KEY</c> contains a text.</summary>
    public void Fail(string call, int times, EtcdErrorKind kind) => Store.Before = now =>
    {
        if (now.Contains(call, StringComparison.Ordinal) && Interlocked.Decrement(ref times) >= 0)
        {
            throw new EtcdException(kind, kind.ToString());
        }
    };

    /// <summary>
    /// Simulates a concurrent writer that patches a key just before the next write to it. Without a patch it deletes the key.
    /// </summary>
    public void Race(string key, string patch) => Store.Before = now =>
    {
        if (now == "write:" + key)
        {
            Store.Before = null;
            JsonNode? there = Store.Content().TryGetValue(key, out EtcdEntry entry) ? JsonNode.Parse(entry.Value.Span) : null;
            Put(key, patch.Length == 0 ? null : Encoding.UTF8.GetBytes(Flow.Merge(there, Flow.Parse(patch))!.ToJsonString()));
        }
    };

    public void Compact() => _ = Store.CompactAsync(Store.Content().Values.Max(static e => e.ModRevision), CancellationToken.None);

    /// <summary>Returns the back ends' requests and the log lines since the last call.</summary>
    public IEnumerable<string> News()
    {
        string[] news = [.. Backends.News(), .. _log.Lines.Select(static l => "log: " + Words.Escape(l))];
        _log.Lines.Clear();
        return news;
    }

    public void Dispose()
    {
        Store.Before = null;
        Backends.Answer("", "200 {}");
        Stop();
        _stopping.Dispose();
        _log.Dispose();
        Directory.Delete(Folder, recursive: true);
    }

    private static ServerOptions Read(string[] args)
    {
        ApiServerFlags flags = new();
        flags.Set.Parse(args);
        return flags.ToOptions();
    }

    private static string Shown(object? value) => value switch
    {
        null => "null",
        string text => text,
        IEnumerable items => $"[{string.Join(", ", items.Cast<object>().Select(Shown))}]",
        ValueType => Convert.ToString(value, CultureInfo.InvariantCulture)!,
        _ => $"{{{string.Join(", ", value.GetType().GetProperties(BindingFlags.Public | BindingFlags.Instance)
            .Select(p => $"{p.Name}: {Shown(p.GetValue(value))}"))}}}",
    };
}
