using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Base;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster.Joining;

/// <summary>Answers the discovery broadcasts of this cluster's machines (<see cref="ServerSearch"/>) with this server's address.</summary>
/// <param name="notice">Returns the server's current addresses.</param>
internal sealed class ServerAnswers(ClusterLayout layout, int port, Func<ServerNotice> notice, TimeProvider time)
{
    private const int QuestionBytesMax = 256;
    private const int AnswersPerSecond = 20; // limits amplification attacks: an answer is longer than a query

    /// <summary>Answers for a minute. A duty counts as working only when a round returns.</summary>
    /// <exception cref="UpException">The port is in use.</exception>
    public async Task ServeRoundAsync(CancellationToken stopping)
    {
        using CancellationTokenSource over = new(TimeSpan.FromMinutes(1), time);
        using CancellationTokenSource round = CancellationTokenSource.CreateLinkedTokenSource(stopping, over.Token);
        try
        {
            await ServeAsync(round.Token);
        }
        catch (OperationCanceledException) when (!stopping.IsCancellationRequested)
        {
            // The minute is over.
        }
    }

    /// <summary>Answers until cancelled.</summary>
    public async Task ServeAsync(CancellationToken stopping)
    {
        using Socket socket = new(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
        try
        {
            // A child process that is just starting may still have the last round's socket.
            socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.ReuseAddress, Platform.IsLinux);
            socket.Bind(new IPEndPoint(IPAddress.Any, port));
        }
        catch (SocketException e)
        {
            throw new UpException($"UDP port {port}, for the discovery of this server by other machines, cannot be opened: {e.Message}",
                "stop the program that has it");
        }

        byte[] packet = new byte[ushort.MaxValue]; // a packet longer than the buffer would be a socket error
        long second = time.GetTimestamp();
        for (int answers = 0; ;)
        {
            SocketReceiveFromResult got = await socket.ReceiveFromAsync(packet, new IPEndPoint(IPAddress.Any, 0), stopping);
            if (time.GetElapsedTime(second) > TimeSpan.FromSeconds(1))
            {
                (second, answers) = (time.GetTimestamp(), 0);
            }

            if (got.ReceivedBytes <= QuestionBytesMax && answers < AnswersPerSecond
                && Answer(packet.AsSpan(0, got.ReceivedBytes)) is { } answer)
            {
                answers++;
                // A sender that has no route back asks again.
                await ((Task)socket.SendToAsync(answer, got.RemoteEndPoint, stopping).AsTask())
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }

    private byte[]? Answer(ReadOnlySpan<byte> packet)
    {
        string[] lines = Encoding.ASCII.GetString(packet).Split('\n');
        if (lines is not [ServerSearch.Question, var cluster, { Length: > 0 } nonce])
        {
            return null;
        }

        X509Certificate2Collection authorities = JoinedFile.Authorities(File.ReadAllText(layout.PkiFile("ca.crt")));
        if (!authorities.Any(a => AuthorityHash.Names(cluster, a)))
        {
            return null; // the query is for another cluster
        }

        using X509Certificate2 certificate = TlsCertificate.FromPemFile(layout.PkiFile("apiserver.crt"), layout.PkiFile("apiserver.key"));
        return notice().Seal(nonce, certificate);
    }
}
