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
/// A record has one namespace or login in each line. An intent is written before a pull, with the image's name and the IDs that the node
/// had, so that neither a concurrent start nor a crash finds the new image without a record.
/// </remarks>
internal sealed class PrivateImages(CriClient cri, Func<string, CancellationToken, Task<Image?>> statusOf, string folder)
{
    public const string Everybody = "*";
    private const int NamesMax = 1000; // Some registries' passwords change twice a day.
    private const string RecordEnding = ".pulled", IntentEnding = ".pulling";
    private readonly SemaphoreSlim _turn = new(1); // guards the folder and _running
    private readonly HashSet<string> _running = [];

    /// <summary>The name of a login in a record, by which a copy of the Secret in another namespace needs no pull.</summary>
    public static string NameOf(AuthConfig login) =>
        "login:" + Digest($"{login.Username}\n{login.Password}\n{login.Auth}\n{login.IdentityToken}\n{login.RegistryToken}");

    public async Task<bool> AllowsAsync(string imageId, IEnumerable<string> names, CancellationToken cancellation)
    {
        bool isAllowed = false;
        await InTurnAsync(() => isAllowed = Read(imageId) is not { } users || names.Append(Everybody).Any(users.Contains),
            cancellation);
        return isAllowed;
    }

    /// <param name="names">The namespace and the login that the registry has accepted; <see cref="Everybody"/> without a Secret.</param>
    public Task GrantAsync(string imageId, string[] names, CancellationToken cancellation) => InTurnAsync(() =>
    {
        if (Read(imageId) is { } users && names.Except(users).Any())
        {
            DurableFile.WriteText(RecordOf(imageId), string.Join('\n', names.Union(users).Take(NamesMax)));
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

    private string RecordOf(string imageId) => Path.Combine(folder, Digest(imageId) + RecordEnding);

    private static string Digest(string text) => Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)));
}
