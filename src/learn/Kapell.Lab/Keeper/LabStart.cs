using System.Diagnostics;
using System.Text.Json;
using Kapell.Lab.Facts;
using Kapell.Lab.Processes;
using Kapell.Machines;
using Kapell.Storage;

namespace Kapell.Lab.Keeper;

/// <summary>Starts the keeper of a lab in the background and follows its steps until the lab is up.</summary>
public static class LabStart
{
    /// <summary>The hidden subcommand that runs the keeper: <c>kapell lab keep</c>.</summary>
    public const string KeepVerb = "keep";

    /// <summary>Starts a lab and returns its state once it is up. If cancelled, it removes the partial lab before it returns.</summary>
    /// <exception cref="LabException">A lab of this name is already up, or the lab fails to start.</exception>
    public static async Task<LabFacts> RunAsync(LabPlan plan, TimeProvider time, TextWriter output, CancellationToken cancellation)
    {
        KeeperClient before = new(plan.Name);
        if (before.HasKeeper)
        {
            LabFacts facts = await before.FactsAsync(cancellation);
            throw new LabException(
                $"{before.Title} is up already, with {string.Join(", ", facts.Machines.Select(static m => m.Name))}",
                $"kapell lab status{before.Flag}; end it with kapell lab down{before.Flag}; or name another one with --name");
        }

        if (before.HasRest)
        {
            await before.RemoveRestAsync(time, cancellation);
            output.WriteLine($"{before.Title} had been killed; what was left of it is removed");
        }

        // A cluster lab's keeper runs as PID 1 in its own PID and mount namespaces, so its exit ends the whole lab.
        string[] alone = plan.Members > 0 || plan.IsSimulated ? []
            : [.. UserNamespace.Prefix(), "unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
                "--propagation", "private"];
        string[] command = [.. alone, plan.Executable, "lab", KeepVerb, plan.Name];
        ProcessStartInfo start = new(command[0], command[1..])
        {
            RedirectStandardInput = true, RedirectStandardOutput = true, RedirectStandardError = true, CreateNoWindow = true,
            WorkingDirectory = Path.GetTempPath(),
        };
        start.Environment["DOTNET_EnableDiagnostics"] = "0"; // The diagnostic sockets in /tmp would outlive a killed keeper.
        LabFolders.Create(plan.Folder);
        using Process keeper = ChildProcess.Start(start);
        ProcessRecord.Write(plan.Folder, KeeperClient.KeeperName, keeper);
        Task<string> errors = keeper.StandardError.ReadToEndAsync(CancellationToken.None);
        await keeper.StandardInput.WriteLineAsync(JsonSerializer.Serialize(plan, LabJson.Default.LabPlan));
        await keeper.StandardInput.FlushAsync(CancellationToken.None);
        using CancellationTokenRegistration leaving = cancellation.Register(keeper.StandardInput.Close);
        while (await keeper.StandardOutput.ReadLineAsync(CancellationToken.None) is { } line)
        {
            LabReply reply = JsonSerializer.Deserialize(line, LabJson.Default.LabReply)!; // the keeper never sends JSON null
            if (!reply.IsLast)
            {
                output.WriteLine(reply.Text);
            }
            else if (reply.Facts is { } facts && !cancellation.IsCancellationRequested)
            {
                await keeper.StandardInput.WriteLineAsync("stay");
                await keeper.StandardInput.FlushAsync(CancellationToken.None);
                return facts;
            }
            else if (reply.Error is { } why)
            {
                await keeper.WaitForExitAsync(CancellationToken.None);
                throw new LabException(why, reply.NextStep);
            }
        }

        await keeper.WaitForExitAsync(CancellationToken.None);
        cancellation.ThrowIfCancellationRequested();
        string said = (await errors).Trim();
        throw new LabException($"the process that holds the lab ended with {keeper.ExitCode}{(said.Length > 0 ? ": " + said : "")}",
            "kapell lab up, once more");
    }
}
