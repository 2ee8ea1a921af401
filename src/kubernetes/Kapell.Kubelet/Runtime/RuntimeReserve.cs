using System.Security.Cryptography;
using Kapell.Storage;

namespace Kapell.Kubelet.Runtime;

/// <summary>
/// A file that keeps room for the runtime. On a full disk containerd cannot record that a container has ended, so even the pod that has
/// filled the disk could not be deleted.
/// </summary>
/// <param name="rootDir">See <see cref="KubeletOptions.RootDir"/>.</param>
internal sealed class RuntimeReserve(string rootDir)
{
    private const int Bytes = 8 << 20;
    private readonly string _file = Path.Combine(rootDir, "reserve");

    public bool Exists => File.Exists(_file);

    public bool IsDiskFull => FreeBytes < Bytes / 8;

    private long FreeBytes => new DriveInfo(rootDir).AvailableFreeSpace;

    /// <summary>Writes the file if it is missing, and the disk has room again.</summary>
    public void Keep()
    {
        try
        {
            if (!Exists && FreeBytes > 8 * Bytes)
            {
                using FileStream file = UnsyncedFile.Create(_file, DurableFile.Private);
                byte[] block = new byte[64 << 10];
                for (int written = 0; written < Bytes; written += block.Length)
                {
                    RandomNumberGenerator.Fill(block); // A file system may compress zeros.
                    file.Write(block);
                }
            }
        }
        catch (IOException)
        {
            // The disk has filled meanwhile, or fails. A part is a reserve too, and the daemons' watch must go on.
        }
    }

    public void Release() => File.Delete(_file);
}
