using Kapell.Base;
using Kapell.Control.Tests.Bench;

namespace Kapell.Control.Tests.Scripts;

/// <summary>
/// Runs the scripts in <c>Approved/Scripts</c>. A line with <c>#</c> begins a step, indented lines are the approved output, and all others
/// are commands. A second passes after each step that does not end with <c>pass</c>; then the step's output follows.
/// </summary>
public sealed class ScriptTests
{
    private static readonly string[] SocketWords = ["http", "serve", "probe", "program", "until", "provider"];

    public static TheoryData<string> Names => [.. Approved.Names("Scripts")];

    [Theory]
    [MemberData(nameof(Names))]
    public async Task Script(string name)
    {
        string[] lines = [.. Approved.Read("Scripts/" + name).Split('\n').Where(static l => l.Length > 0 && l[0] != ' ')];
        SharedServer server = lines.Contains("server beta") ? SharedServer.WithBeta() : SharedServer.Usual();
        bool usesSockets = lines.Any(static line => SocketWords.Contains(Flow.Split(line).Word));
        Approved.Check("Scripts/" + name, usesSockets ? Run(lines, server) : await PoolTurns.RunAsync(t => RunInTurns(lines, server, t)));
    }

    /// <summary>With a free pool, chance decides whether a sync finds its cache behind, and so when the next one happens.</summary>
    private static string RunInTurns(string[] lines, SharedServer server, PoolTurns turns)
    {
        server.Loop.Turns = turns;
        try
        {
            return Run(lines, server);
        }
        finally
        {
            server.Loop.Turns = null;
        }
    }

    private static string Run(string[] lines, SharedServer server)
    {
        using Stage stage = new(server);
        ObjectCommands objects = new(stage);
        NodeCommands node = new(stage);
        using SocketCommands sockets = new(stage, node);
        objects.Register();
        node.Register();
        sockets.Register();
        new FaultCommands(stage).Register();
        new FileCommands(stage).Register();
        new ControlPlaneCommands(stage, objects).Register();
        new ProgramCommands(stage, node).Register();
        stage.Commands["server"] = static _ => { };
        stage.Commands["pass"] = time => stage.Pass(GoDuration.Parse(time));
        stage.Commands["jump"] = time => stage.Cluster.Jump(GoDuration.Parse(time));
        stage.Commands["let"] = line => stage.Notation.Macros[Flow.Split(line).Word] = Flow.Split(line).Tail;
        stage.Commands["hide"] = stage.Journal.Hidden.Add;
        stage.Commands["unhide"] = pattern => Assert.True(stage.Journal.Hidden.Remove(pattern));
        for (int i = 0; i < lines.Length; i++)
        {
            Do(stage, lines[i], isFirst: i == 0);
            if (i + 1 == lines.Length || lines[i + 1][0] == '#')
            {
                stage.Pass(TimeSpan.FromSeconds(lines[i].StartsWith("pass ", StringComparison.Ordinal) ? 0 : 1));
                stage.Observer.NoteChanges();
                stage.Output.AddRange(stage.Journal.Take(stage.Observer.Events()).Select(static l => "  " + l.TrimEnd()));
            }
        }

        return string.Join('\n', stage.Output) + "\n";
    }

    private static void Do(Stage stage, string line, bool isFirst)
    {
        if (line[0] == '#')
        {
            stage.Output.AddRange(isFirst ? [line] : ["", line]);
            stage.Notation.BeginStep();
            return;
        }

        stage.Output.Add(line);
        try
        {
            stage.Do(line.StartsWith("let ", StringComparison.Ordinal) ? line : stage.Notation.Expand(line));
        }
        catch (Exception e) when (Approved.IsWriting)
        {
            stage.Print("FAILED " + e.Message);
            Console.Error.WriteLine($"{line}: {e.Message}");
        }
    }
}
