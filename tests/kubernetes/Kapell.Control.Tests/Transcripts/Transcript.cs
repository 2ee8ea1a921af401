using System.Globalization;
using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Control.Tests.Bench;
using Kapell.Etcd.Client;

namespace Kapell.Control.Tests.Transcripts;

/// <summary>Runs the steps of one transcript against a server of its own, and writes the replies below each.</summary>
internal sealed partial class Transcript : IDisposable
{
    private const string Indent = "    ";
    private const string Then = " ;; ";
    private const int LabelMax = 48;
    private readonly ScriptedServer _server;
    private readonly Dictionary<string, string> _variables = new(StringComparer.Ordinal);
    private readonly List<(int Number, Exchange Exchange)> _waiting = [];
    private readonly Masks _masks = new();
    private string _token = "admin";
    private int _waited;
    private Exchange? _last;

    public Transcript(PoolTurns turns)
    {
        _server = new ScriptedServer(turns);
        _variables["dir"] = _server.Folder;
        _variables["plain"] = "--disable-admission-plugins=ServiceAccount,DefaultTolerationSeconds,Priority";
        _variables["c"] = "containers: [{name: a, image: a}]";
        _variables["ca"] = Convert.ToBase64String(Encoding.ASCII.GetBytes(TestKeys.Server.ExportCertificatePem()));
    }

    /// <summary>Runs the steps of an approved transcript.</summary>
    /// <returns>The transcript with the replies of this run.</returns>
    public string Replay(string approved)
    {
        StringBuilder text = new();
        foreach (string line in approved.TrimEnd('\n').Split('\n').Where(static l => !l.StartsWith(Indent, StringComparison.Ordinal)))
        {
            text.Append(line).Append('\n');
            if (line.Length == 0 || line[0] == '#')
            {
                continue;
            }

            try
            {
                text.AppendJoin("", Grouped(line).Select(static reply => Indent + reply + "\n"));
            }
            catch (Exception e)
            {
                throw new InvalidOperationException($"the step failed: {line}", e);
            }
        }

        return text.ToString();
    }

    public void Dispose()
    {
        Abort();
        _server.Dispose();
    }

    /// <summary>Runs a step once for each choice of its alternatives; choices with the same reply share a line.</summary>
    private IEnumerable<string> Grouped(string line)
    {
        if (line.StartsWith("set ", StringComparison.Ordinal) || !Alternatives().IsMatch(line))
        {
            return Step(line);
        }

        (string Label, string Reply)[] all = [.. Choices(line, "").Select(c => (c.Label, string.Join("\n", Step(c.Line))))];
        return all.GroupBy(static c => c.Reply, static c => c.Label).Where(static g => g.Key.Length > 0)
            .Select(g => $"{(g.Count() == all.Length ? "all" : string.Join("; ", g))} -> "
                + g.Key.Replace("\n", "\n" + Indent + Indent, StringComparison.Ordinal));
    }

    private static IEnumerable<(string Line, string Label)> Choices(string line, string label) =>
        Alternatives().Match(line) is not { Success: true } first ? [(line, label.Trim())]
        : first.Groups[1].Value.Split(';').SelectMany(choice => Choices(line[..first.Index] + choice + line[(first.Index + first.Length)..],
            $"{label} {(choice.Length == 0 ? "()" : choice.Length > LabelMax ? choice[..LabelMax] + "..." : choice)}"));

    private string[] Step(string line)
    {
        List<string> replies = [];
        IEnumerable<string> parts = line.StartsWith("set ", StringComparison.Ordinal) ? [Expand(line)]
            : line.Split(Then).SelectMany(part => Expand(part).Split(Then)); // lazy: a part may use values that earlier parts save
        foreach ((string verb, string rest) in parts.Select(Words.First))
        {
            replies.AddRange(verb.All(char.IsAsciiLetterUpper) ? Request(verb, rest) : Command(verb, rest));
            _server.Loop.Settle();
        }

        foreach ((int number, Exchange exchange) in _waiting.ToArray())
        {
            replies.AddRange(exchange.News().Select(news => $"[{number}] {news}"));
        }

        _waiting.RemoveAll(static w => w.Exchange.IsDone);
        replies.AddRange(_server.News());
        return [.. replies.Select(r => _masks.Apply(r.Replace(_server.Folder, "$dir", StringComparison.Ordinal)))];
    }

    private string[] Request(string verb, string rest)
    {
        Exchange exchange = _last = new Exchange(_server, ScriptedRequest.Parse(verb, rest, _token));
        string[] replies = [.. exchange.News()];
        if (exchange.IsDone)
        {
            return replies;
        }

        _waiting.Add((++_waited, exchange));
        return [$"[{_waited}] waits", .. replies.Select(reply => $"[{_waited}] {reply}")];
    }

    private IEnumerable<string> Command(string verb, string rest)
    {
        (string name, string value) = Words.First(rest);
        switch (verb)
        {
            case "server":
                return _server.Start(Words.All(rest));
            case "options":
                return ScriptedServer.OptionsOf(Words.All(rest));
            case "stop":
                _server.Stop();
                break;
            case "shutdown":
                _server.BeginShutdown();
                break;
            case "set":
                _variables[name] = value;
                break;
            case "save":
                _variables[name] = value == "ETag" ? _last!.ETag : Flow.Pick(_last!.Json, value)!.ToString();
                break;
            case "jwt":
                _variables[name] = TestKeys.Sign(Flow.Parse(value)!.AsObject());
                break;
            case "as":
                _token = rest;
                break;
            case "file":
                File.WriteAllBytes(Path.Combine(_server.Folder, name), Words.Body(value));
                break;
            case "cat":
                return File.ReadLines(Path.Combine(_server.Folder, name)).Select(static l => Flow.Of(JsonNode.Parse(l)));
            case "pass":
                _server.Pass(GoDuration.Parse(name), value.Length > 0 ? GoDuration.Parse(value) : null);
                break;
            case "backend":
                _server.Backends.Answer(name, value);
                break;
            case "show":
                _server.Backends.Shown = rest;
                break;
            case "send":
                _server.Loop.Inside(() => _waiting[^1].Exchange.Send(Words.Unescape(rest)));
                break;
            case "abort":
                Abort();
                break;
            default:
                return StoreCommand(verb, name, value);
        }

        return [];
    }

    private IEnumerable<string> StoreCommand(string verb, string key, string value)
    {
        switch (verb)
        {
            case "stored":
                return _server.Store.Content().Where(e => e.Key.StartsWith(key, StringComparison.Ordinal))
                    .OrderBy(static e => e.Key, StringComparer.Ordinal)
                    .Select(e => $"{e.Key}{(e.Value.Lease > 0 ? $" lease {e.Value.Lease}" : "")} {Flow.OfStored(e.Value.Value, value)}");
            case "put":
                _server.Put(key, value.Length == 0 ? null : Words.Body(value));
                break;
            case "fail":
                (string times, string kind) = Words.First(value);
                _server.Fail(key, int.Parse(times, CultureInfo.InvariantCulture), Enum.Parse<EtcdErrorKind>(kind));
                break;
            case "race":
                _server.Race(key, value);
                break;
            case "compact":
                _server.Compact();
                break;
            default:
                throw new FormatException($"no step is called {verb}");
        }

        return [];
    }

    private void Abort()
    {
        _server.Loop.Inside(() => _waiting.ForEach(static w => w.Exchange.Abort()));
        _server.Loop.Settle();
    }

    private string Expand(string line)
    {
        line = Variable().Replace(line, m => _variables.GetValueOrDefault(m.Groups[1].Value, m.Value));
        while (Function().IsMatch(line))
        {
            line = Function().Replace(line, static m => Call(m.Groups[1].Value, m.Groups[2].Value));
        }

        return line;
    }

    private static string Call(string function, string argument)
    {
        string[] parts = argument.Split(',', 2);
        return function switch
        {
            "base64" => Convert.ToBase64String(Words.Body(argument)),
            "jwk" => TestKeys.Jwk(argument).ToJsonString(),
            "key" => TestKeys.Pem(argument).Replace("\n", "\\n", StringComparison.Ordinal),
            "csr" => Convert.ToBase64String(Encoding.ASCII.GetBytes(TestKeys.SigningRequest(argument))),
            "der" => Convert.ToBase64String(TestKeys.BinarySigningRequest(argument)),
            _ => string.Join(function == "list" ? ", " : "", Enumerable.Range(0, int.Parse(parts[0], CultureInfo.InvariantCulture))
                .Select(i => parts[1].Replace("#", i.ToString(CultureInfo.InvariantCulture), StringComparison.Ordinal))),
        };
    }

    [GeneratedRegex("<<(.*?)>>(?!>)")]
    private static partial Regex Alternatives();

    [GeneratedRegex(@"\$([A-Za-z]\w*)")]
    private static partial Regex Variable();

    [GeneratedRegex(@"\$(base64|jwk|key|csr|der|list|repeat)\(([^()]*)\)")]
    private static partial Regex Function();
}
