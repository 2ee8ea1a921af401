using System.Security.Cryptography;
using System.Text;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Cri.V1;
using Kapell.Storage;

namespace Kapell.Kubelet.Runtime;

/// <summary>
/// Records which namespaces may use an image that came to the node with a pull Secret. Another namespace must pull it first, so that the
/// registry decides. An image without a record is open to all: it was imported, or pulled without a Secret.
/// </summary>
/// <remarks>
/// A record has one namespace in each line. An intent is written before a pull, with the image's name and the IDs that the node had, so
/// that neither a concurrent start nor a crash finds the new image without a record.
/// </remarks>
internal sealed class PrivateImages(CriClient cri, Func<string, CancellationToken, Task<Image?>> statusOf, string folder)
{
    private const string Everybody = "*", RecordEnding = ".pulled", IntentEnding = ".pulling";
    private readonly SemaphoreSlim _turn = new(1); // guards the folder and _running
    private readonly HashSet<string> _running = [];

    public async Task<bool> AllowsAsync(string imageId, string space, CancellationToken cancellation)
    {
        bool isAllowed = false;
        await InTurnAsync(() => isAllowed = Read(imageId) is not { } users || users.Contains(space) || users.Contains(Everybody),
            cancellation);
        return isAllowed;
    }

    /// <param name="space">The namespace whose Secret the registry has accepted; null if the pull needed none.</param>
    public Task GrantAsync(string imageId, string? space, CancellationToken cancellation) => InTurnAsync(() =>
    {
        if (Read(imageId) is { } users && !users.Contains(space ?? Everybody))
        {
            DurableFile.WriteText(RecordOf(imageId), string.Join('\n', [.. users, space ?? Everybody]));
        }
    }, cancellation);

    /// <summary>Announces a pull with a Secret, and forgets the images that the node no longer has.</summary>
    /// <returns>The intent, for <see cref="EndAsync"/>.</returns>
    public async Task<string> BeginAsync(string name, CancellationToken cancellation)
    {
        await _turn.WaitAsync(cancellation);
        try
        {
            await SettleAsync(cancellation);
            await statusOf(name, cancellation); // A name that the runtime refuses would fail each later call.
            ListImagesResponse present = await cri.Images.ListImagesAsync(new ListImagesRequest(), cancellationToken: cancellation);
            string[] ids = [.. present.Images.Select(static image => image.Id)];
            Directory.CreateDirectory(folder);
            Array.ForEach([.. Directory.GetFiles(folder, "*" + RecordEnding).Except(ids.Select(RecordOf))], File.Delete);
            string intent = Path.Combine(folder, Guid.NewGuid() + IntentEnding);
            DurableFile.WriteText(intent, string.Join('\n', [name, .. ids]));
            _running.Add(intent);
            return intent;
        }
        finally
        {
            _turn.Release();
        }
    }

    /// <summary>Lets the next call settle and delete an intent.</summary>
    public async Task EndAsync(string intent)
    {
        await _turn.WaitAsync(CancellationToken.None);
        _running.Remove(intent);
        _turn.Release();
    }

    private async Task InTurnAsync(Action work, CancellationToken cancellation)
    {
        await _turn.WaitAsync(cancellation);
        try
        {
            await SettleAsync(cancellation);
            work();
        }
        finally
        {
            _turn.Release();
        }
    }

    /// <summary>Gives an empty record to each image that has arrived under an intent.</summary>
    private async Task SettleAsync(CancellationToken cancellation)
    {
        foreach (string intent in Directory.Exists(folder) ? Directory.GetFiles(folder, "*" + IntentEnding) : [])
        {
            string[] lines = File.ReadAllText(intent).Split('\n');
            Image? image = await statusOf(lines[0], cancellation);
            if (image is not null && !lines.Skip(1).Contains(image.Id) && Read(image.Id) is null)
            {
                DurableFile.WriteText(RecordOf(image.Id), "");
            }

            if (!_running.Contains(intent))
            {
                File.Delete(intent);
            }
        }
    }

    private string[]? Read(string imageId) => File.Exists(RecordOf(imageId)) ? File.ReadAllLines(RecordOf(imageId)) : null;

    private string RecordOf(string imageId) =>
        Path.Combine(folder, Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(imageId))) + RecordEnding);
}
