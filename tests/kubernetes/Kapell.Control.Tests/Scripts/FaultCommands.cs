using System.Globalization;
using Kapell.Control.Tests.Bench;

namespace Kapell.Control.Tests.Scripts;

/// <summary>
/// The script commands that inject faults between a component and the API server. Requests are patterns: <c>PUT jobs/*/status</c>.
/// </summary>
internal sealed class FaultCommands(Stage stage)
{
    private static readonly Dictionary<string, (int, string)> Answers = new()
    {
        ["cut"] = (0, ""), ["403"] = (403, "Forbidden"), ["404"] = (404, "NotFound"), ["405"] = (405, "MethodNotAllowed"),
        ["409"] = (409, "Conflict"), ["exists"] = (409, "AlreadyExists"), ["422"] = (422, "Invalid"), ["500"] = (500, "InternalError"),
    };

    private ServerLink Link => stage.Cluster.Link;

    public void Register()
    {
        // fail METHOD PATH ANSWER [TIMES [AFTER]]: without TIMES, requests fail until the command `heal`.
        Add("fail", static (matches, tail) => tail.Split(' ') is var words && words.Length > 1
            ? new Fault(matches) { Answer = Answers[words[0]] }.Times(Number(words[1])).After(Number(words.ElementAtOrDefault(2) ?? "0"))
            : new Fault(matches) { Answer = Answers[tail] }.Always());

        // lose METHOD PATH: the server executes the request, and the response is lost once.
        Add("lose", static (matches, _) => new Fault(matches) { IsDone = true });

        // answer METHOD PATH DOCUMENT: stands in for a server that the cluster lacks.
        Add("answer", (matches, tail) =>
            new Fault(matches) { Document = () => Flow.Read(stage.Notation.Read(tail)).ToJsonString() }.Always());

        // before METHOD PATH COMMAND: runs COMMAND once just before the request, as a concurrent client.
        Add("before", (matches, tail) => new Fault(matches) { Before = () => stage.Do(tail) });
        stage.Commands["heal"] = _ => Link.Faults.Clear();
        stage.Commands["hold"] = resources => Array.ForEach(resources.Split(' '), Link.Hold);
        stage.Commands["release"] = resources =>
        {
            Array.ForEach(resources.Split(' '), Link.Release);
            stage.Cluster.Settle();
        };
    }

    private void Add(string command, Func<Func<string, bool>, string, Fault> fault) => stage.Commands[command] = line =>
    {
        string[] words = line.Split(' ', 3);
        Link.Faults.Insert(0, fault(r => Flow.Fits($"{words[0]} {words[1]}", ApiTap.Short(r)), words.ElementAtOrDefault(2) ?? ""));
    };

    private static int Number(string text) => int.Parse(text, CultureInfo.InvariantCulture);
}
