using System.Text.Json;
using System.Text.Json.Serialization;

namespace Kapell.Cluster.DataFolder;

/// <summary>The content of <see cref="ClusterLayout.ReadyFile"/>. Other releases write it too, so any field may be absent.</summary>
internal sealed record ReadyState
{
    public int Pid { get; set; }

    /// <summary>Tells a later release's upgrade which of its notes apply. d44a588d and earlier releases leave it at 0.</summary>
    public int Release { get; set; }

    public string NodeName { get; set; } = "";

    public int KubeletPort { get; set; }

    /// <summary>The port that serves <see cref="Images"/> to containerd; 0 without a real node.</summary>
    public int MirrorPort { get; set; }

    public bool Offline { get; set; }

    public string Images { get; set; } = "";

    /// <summary>The address at which a worker has joined; null on a server. All further fields are a server's.</summary>
    public string? Server { get; set; }

    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int EtcdPort { get; set; }

    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int SecurePort { get; set; }

    public string? ServiceCidr { get; set; }

    public bool BackupVolumes { get; set; }

    /// <summary>True if the server looks after the traffic processes. Their keeper only tests whether the field exists.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Traffic { get; set; }

    public string[] Disabled { get; set; } = [];

    public bool SeccompDefault { get; set; }

    public bool NoNode { get; set; }

    /// <summary>The workers of a named cluster whose start has failed; null if there is none.</summary>
    public string[]? DownWorkers { get; set; }

    /// <returns>Null while the machine is not ready.</returns>
    /// <exception cref="UpException">The file is damaged.</exception>
    public static ReadyState? Read(string file)
    {
        try
        {
            return File.Exists(file) ? JsonSerializer.Deserialize(File.ReadAllBytes(file), ReadyJson.Default.ReadyState) : null;
        }
        catch (JsonException e)
        {
            throw new UpException($"{file} is damaged: {e.Message}", "kapell down and kapell up write it anew");
        }
    }

    public void Write(string file) =>
        PrivateFile.WritePublic(file, JsonSerializer.SerializeToUtf8Bytes(this, ReadyJson.Default.ReadyState));
}

[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(ReadyState))]
internal sealed partial class ReadyJson : JsonSerializerContext;
