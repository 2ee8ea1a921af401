using System.Buffers;
using System.IO.Pipelines;
using System.Text.Json;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using Grpc.Core;
using Kapell.Etcd.Rpc.Calls;

namespace Kapell.Etcd.Server.Gateway;

/// <summary>One gateway call: converts incoming JSON values to messages, and responses to JSON values.</summary>
internal sealed class GatewayExchange(IGatewayChannel channel, MethodDescriptor method, int bodyBytesMax, CancellationToken ending)
{
    private readonly PipeReader _body = channel.Requests;
    private JsonEnds _ends;

    public CancellationToken Ending => ending;

    /// <summary>Reads the next request message; null at the end of the body.</summary>
    /// <exception cref="RpcException">The input is not a message, or is too long.</exception>
    public async Task<IMessage?> ReadAsync(CancellationToken cancellation)
    {
        while (true)
        {
            ReadResult read = await _body.ReadAsync(cancellation);
            bool found = false;
            bool mayEnd = _ends.MayEnd(read.Buffer) || read.IsCompleted;
            byte[]? json = null;
            long taken = 0;
            SequencePosition consumed = read.Buffer.End; // If parsing throws, discard the whole buffer.
            try
            {
                found = mayEnd && TryTake(read, out json, out consumed);
                consumed = mayEnd ? consumed : read.Buffer.Start;
                taken = read.Buffer.Slice(0, consumed).Length;
            }
            finally
            {
                _body.AdvanceTo(consumed, found ? consumed : read.Buffer.End);
            }

            if (found)
            {
                _ends.Taken(taken);
                return json is null ? null : GatewayJson.Read(json, method.InputType);
            }

            if (read.Buffer.Length > bodyBytesMax)
            {
                throw new RpcException(new Status(StatusCode.ResourceExhausted, "http: request body too large"));
            }
        }
    }

    /// <summary>Sends the response of a unary call.</summary>
    public Task AnswerAsync(object response) => channel.AnswerAsync(GatewayJson.Write(ToMessage(response), wrapped: false));

    /// <summary>Sends one response of a stream.</summary>
    public Task StreamAsync(object response, CancellationToken cancellation) =>
        channel.StreamAsync(GatewayJson.Write(ToMessage(response), wrapped: true), cancellation);

    private IMessage ToMessage(object response) =>
        response is Reply reply ? method.OutputType.Parser.ParseFrom(reply.Take()) : (IMessage)response;

    /// <summary>Takes one complete JSON value, or null at the end of the body. Returns false if more input is needed.</summary>
    private static bool TryTake(ReadResult read, out byte[]? json, out SequencePosition consumed)
    {
        json = null;
        consumed = read.Buffer.Start;
        try
        {
            Utf8JsonReader reader = new(read.Buffer, read.IsCompleted,
                new JsonReaderState(new JsonReaderOptions { AllowMultipleValues = true, MaxDepth = GatewayJson.DepthMax }));
            if (!reader.Read())
            {
                consumed = read.IsCompleted ? read.Buffer.End : consumed;
                return read.IsCompleted;
            }

            long start = reader.TokenStartIndex;
            if (!reader.TrySkip())
            {
                return false;
            }

            json = read.Buffer.Slice(start, reader.BytesConsumed - start).ToArray();
            consumed = reader.Position;
            return true;
        }
        catch (JsonException e)
        {
            consumed = read.Buffer.End;
            throw new RpcException(new Status(StatusCode.InvalidArgument, GatewayJson.WordsFor(read.Buffer.ToArray(), e)));
        }
    }
}
