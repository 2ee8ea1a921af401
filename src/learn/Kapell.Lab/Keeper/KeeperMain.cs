using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text.Json;
using Kapell.Base;
using Kapell.Lab.Machines;
using Kapell.Lab.Members;
using Kapell.Machines;

namespace Kapell.Lab.Keeper;

/// <summary>
/// The keeper: the background process that runs a lab's relays and is the parent of its machines. It reads the plan from standard input,
/// reports progress on standard output, and then serves commands on a socket until <c>lab down</c>. If its parent exits before the lab is
/// up, it removes the lab.
/// </summary>
public static class KeeperMain
{
    /// <summary>Runs the keeper until the lab is taken down. Returns the exit code: 1 if the start failed or was abandoned.</summary>
    public static async Task<int> RunAsync(TextReader input, TextWriter output, TimeProvider time)
    {
        if (!OperatingSystem.IsWindows())
        {
            Signals.LeaveTerminal();
        }

        LabPlan plan = JsonSerializer.Deserialize(await input.ReadLineAsync() ?? "", LabJson.Default.LabPlan)
            ?? throw new InvalidDataException("no lab plan was sent on standard input");
        using CancellationTokenSource abandoned = new();
        Task<string?> confirmed = ConfirmedAsync(input, abandoned);
        ILab lab = plan switch
        {
            { IsSimulated: true } => new SimulatedLab(plan, time),
            { Members: 0 } when OperatingSystem.IsLinux() =>
                new ClusterLab(plan, new Prng(BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(8))), time),
            _ => new StoreLab(plan, time),
        };
        bool isUp = false;
        try
        {
            await lab.StartAsync(new Steps(output), abandoned.Token);
            using Socket listener = KeeperServer.Listen(plan.Folder);
            Tell(output, new LabReply { Facts = await lab.FactsAsync(abandoned.Token) });
            if (await confirmed is null)
            {
                return 1;
            }

            isUp = true;
            await new KeeperServer(lab).ServeAsync(listener);
            return 0;
        }
        catch (ProblemException e) when (!isUp)
        {
            Tell(output, new LabReply { Error = e.Why, NextStep = e.NextStep });
            return 1;
        }
        catch (OperationCanceledException) when (abandoned.IsCancellationRequested)
        {
            return 1;
        }
        finally
        {
            await lab.DisposeAsync();
            LabFolders.Delete(plan.Folder);
        }
    }

    private static async Task<string?> ConfirmedAsync(TextReader input, CancellationTokenSource abandoned)
    {
        string? line = await input.ReadLineAsync();
        if (line is null)
        {
            await abandoned.CancelAsync();
        }

        return line;
    }

    private static void Tell(TextWriter output, LabReply reply)
    {
        try
        {
            output.WriteLine(JsonSerializer.Serialize(reply, LabJson.Default.LabReply));
            output.Flush();
        }
        catch (IOException)
        {
            // The parent has exited. ConfirmedAsync detects that from the end of standard input.
        }
    }

    private sealed class Steps(TextWriter output) : IProgress<string>
    {
        public void Report(string value) => Tell(output, new LabReply { Text = value, IsLast = false });
    }
}
