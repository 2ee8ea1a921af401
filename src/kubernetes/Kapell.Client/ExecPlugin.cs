using System.ComponentModel;
using System.Diagnostics;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Client;

/// <summary>
/// A credential plugin, such as <c>aws eks get-token</c>: a program that prints an ExecCredential. It gets no input, and its standard error
/// goes to this process's, where a login may print a link.
/// </summary>
/// <param name="command">A path, or a name to find in <c>PATH</c>.</param>
/// <remarks>Kubernetes: client-go/plugin/pkg/client/auth/exec/exec.go</remarks>
public sealed class ExecPlugin(string command)
{
    internal const string V1 = "client.authentication.k8s.io/v1";
    internal const string V1Beta1 = "client.authentication.k8s.io/v1beta1";
    private const int OutputBytesMax = 1 << 20;

    /// <summary>The program's path or name.</summary>
    public string Command { get; } = command;

    /// <summary>The version of the ExecCredential that the program reads and prints.</summary>
    public string ApiVersion { get; init; } = V1;

    /// <summary>The program's arguments.</summary>
    public IReadOnlyList<string> Arguments { get; init; } = [];

    /// <summary>Variables to set in addition to those of this process.</summary>
    public IReadOnlyList<KeyValuePair<string, string>> Environment { get; init; } = [];

    /// <summary>The advice in the error for a missing program.</summary>
    public string InstallHint { get; init; } = "";

    /// <summary>The <c>spec.cluster</c> for a plugin with <c>provideClusterInfo</c>.</summary>
    internal KubeObject? Cluster { get; init; }

    /// <summary>Runs the program, and returns the status of its ExecCredential. Cancellation kills it.</summary>
    /// <exception cref="HttpRequestException">The program is missing, failed, or printed something else.</exception>
    internal async Task<JsonElement> RunAsync(TimeProvider time, CancellationToken cancellation)
    {
        using Process process = Start();
        using CancellationTokenSource running = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        try
        {
            process.StandardInput.Close();
            Task<string> lastError = ForwardAsync(process.StandardError);
            Task drained = DrainedAsync(process, time, running.Token);
            byte[] output = await ReadAsync(process.StandardOutput.BaseStream, drained, running.Token).OffContext();
            if (output.Length >= OutputBytesMax)
            {
                throw Failure($"printed {OutputBytesMax >> 20} MiB or more");
            }

            await process.WaitForExitAsync(cancellation).OffContext();
            if (process.ExitCode != 0)
            {
                await Task.WhenAny(lastError, drained).OffContext();
                throw Failure($"failed with exit code {process.ExitCode}: {(lastError.IsCompletedSuccessfully ? lastError.Result : "")}");
            }

            return StatusOf(output);
        }
        finally
        {
            await running.CancelAsync().OffContext();
            if (!process.HasExited)
            {
                process.Kill(entireProcessTree: true);
            }
        }
    }

    internal HttpRequestException Failure(string what) => new($"getting credentials: the exec plugin {Command} {what}".TrimEnd(' ', ':'));

    /// <summary>Completes five seconds after the plugin's exit: a child of it, such as a browser, may keep the pipes open.</summary>
    private static async Task DrainedAsync(Process process, TimeProvider time, CancellationToken cancellation)
    {
        await process.WaitForExitAsync(cancellation).OffContext();
        await time.DelayAsync(TimeSpan.FromSeconds(5), cancellation).OffContext();
    }

    /// <summary>Reads until the output ends, holds a whole JSON object, reaches its limit, or has been drained.</summary>
    private static async Task<byte[]> ReadAsync(Stream pipe, Task drained, CancellationToken cancellation)
    {
        using MemoryStream output = new();
        byte[] chunk = new byte[1 << 16];
        while (output.Length < OutputBytesMax && !IsWholeObject(output.GetBuffer().AsSpan(0, (int)output.Length)))
        {
            Task<int> reading = pipe.ReadAsync(chunk, cancellation).AsTask();
            int count = await Task.WhenAny(reading, drained).OffContext() == reading ? await reading.OffContext() : 0;
            cancellation.ThrowIfCancellationRequested();
            if (count == 0)
            {
                break;
            }

            output.Write(chunk, 0, count);
        }

        return output.ToArray();
    }

    private static bool IsWholeObject(ReadOnlySpan<byte> json)
    {
        try
        {
            Utf8JsonReader reader = new(json, isFinalBlock: false, default);
            return reader.Read() && reader.TokenType == JsonTokenType.StartObject && reader.TrySkip();
        }
        catch (JsonException)
        {
            return false; // StatusOf reports malformed output
        }
    }

    /// <returns>The last line that is not blank.</returns>
    private static async Task<string> ForwardAsync(StreamReader errors)
    {
        string last = "";
        while (await errors.ReadLineAsync().OffContext() is { } line)
        {
            await Console.Error.WriteLineAsync(line).OffContext();
            last = string.IsNullOrWhiteSpace(line) ? last : line;
        }

        return last;
    }

    private Process Start()
    {
        JsonObject request = new()
        {
            ["apiVersion"] = ApiVersion, ["kind"] = "ExecCredential",
            ["spec"] = new JsonObject { ["interactive"] = false, ["cluster"] = Cluster?.ToNode() },
        };
        ProcessStartInfo start = new(Find() ?? throw Failure($"is not installed: {InstallHint}"), Arguments)
        {
            RedirectStandardInput = true, RedirectStandardOutput = true, RedirectStandardError = true, CreateNoWindow = true,
        };
        foreach ((string name, string value) in Environment.Append(new("KUBERNETES_EXEC_INFO", request.ToJsonString())))
        {
            start.Environment[name] = value;
        }

        try
        {
#pragma warning disable RS0030 // The client package does not depend on Kapell.Storage, and Find returns an absolute path.
            return Process.Start(start)!; // null only with UseShellExecute
#pragma warning restore RS0030
        }
        catch (Win32Exception e)
        {
            throw Failure($"cannot be started: {e.Message}");
        }
    }

    // Process.Start would prefer a program of the same name in the working directory.
    private string? Find()
    {
        string[] endings = OperatingSystem.IsWindows() && !Path.HasExtension(Command) ? [".exe", ".cmd", ".bat"] : [""];
        IEnumerable<string> folders = Path.GetFileName(Command) != Command ? [""]
            : (System.Environment.GetEnvironmentVariable("PATH") ?? "").Split(Path.PathSeparator).Where(Path.IsPathRooted);
        return folders.SelectMany(folder => endings.Select(ending => Path.GetFullPath(Path.Combine(folder, Command + ending))))
            .FirstOrDefault(File.Exists);
    }

    // No message quotes the output, which may hold a secret.
    private JsonElement StatusOf(byte[] output)
    {
        try
        {
            KubeObject answer = new(output);
            return answer.Kind == "ExecCredential" && answer.ApiVersion == ApiVersion ? answer.Status
                : throw Failure($"printed no ExecCredential of {ApiVersion}");
        }
        catch (JsonException)
        {
            throw Failure("printed no JSON object");
        }
    }
}
